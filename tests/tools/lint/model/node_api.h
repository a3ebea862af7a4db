/* The analyzers do not get Node's folder in their path, because its uv.h and OpenSSL would hide the system's. */
#include <node/node_api.h>
