package patches

import "reflect"

// DropTrailer removes a key from the trailer that a stream of gRPC's server has collected. gRPC can only add keys, and
// SetSendCompressor refuses a wrapped stream.
func DropTrailer(stream any, key string) {
	found := field(reflect.ValueOf(stream), "trailer")
	if !found.CanAddr() || found.Kind() != reflect.Map || found.Type().Key() != reflect.TypeOf(key) {
		return
	}
	reflect.NewAt(found.Type(), found.Addr().UnsafePointer()).Elem().SetMapIndex(reflect.ValueOf(key), reflect.Value{})
}
