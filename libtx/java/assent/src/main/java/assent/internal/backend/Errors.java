package assent.internal.backend;

import assent.AssentException;
import assent.AssentException.Code;

/** Creates the errors that need no more than a code and a message. */
public final class Errors {
    private Errors() {}

    /** Returns an error that blames no resource. */
    public static AssentException of(Code code, String message) {
        return on("", code, message);
    }

    /** Returns the error for a second broker with this name. */
    public static AssentException duplicateBroker(String resource) {
        return on(resource, Code.INVALID, resource + ": the client already has a broker with this name; share its "
                + "AssentConnectionFactory, or give each broker a name of its own");
    }

    /** Returns an error that blames a resource. */
    public static AssentException on(String resource, Code code, String message) {
        return new AssentException(code, message, Blame.on(resource), "", null);
    }
}
