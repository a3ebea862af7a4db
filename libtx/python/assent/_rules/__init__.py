"""The rules that all bindings share. They do no I/O, and import only the errors."""
