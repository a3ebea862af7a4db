/** Lets a Jakarta Messaging broker take part in transactions. */
package assent.jms;
