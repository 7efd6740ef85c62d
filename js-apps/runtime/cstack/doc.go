// Package cstack is the stack on which the translated engine keeps C's local variables.
//
// The plain engine takes its frames from libc's TLS. The rewritten one (see ../rewrite) takes them
// from a Stack that begins with that TLS. Both count the same frames, and the functions of this
// package serve both. The Stack also carries the request that halts the rewritten engine.
package cstack

import (
	"reflect"

	"modernc.org/libc"
)

// maxCachedFrames is the number of libc's frames whose memory is worth caching.
const maxCachedFrames = 512

func hasManyFrames(tls *libc.TLS) bool {
	return reflect.ValueOf(tls).Elem().FieldByName("stack").Len() > maxCachedFrames
}
