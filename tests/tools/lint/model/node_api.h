/* Node's folder is not in the analyzers' path, because its uv.h and OpenSSL would hide the system's. */
#include <node/node_api.h>
