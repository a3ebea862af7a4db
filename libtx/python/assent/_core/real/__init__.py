"""The backend that libtx provides. `assent.testing` has the other one."""
