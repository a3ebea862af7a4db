"""libtx's functions and types, and the ways to wait for them."""
