// Package rules decides what a transaction may do. The bindings for other languages have the same parts. It does no
// I/O: the package assent reports to it what has happened, and acts on its answers.
package rules
