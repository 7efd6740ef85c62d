// Package runtime is a thin binding of the JavaScript engine, QuickJS 2026-06-04 as
// modernc.org/libquickjs translates it to Go. No other package imports the engine. Releases
// have a confined and faster copy of it: see the command rewrite.
//
// # Isolates
//
// An Isolate is one interpreter with its own heap and its own globals. Its heap is in one
// arena. So its content can be saved as a baseline once its modules are loaded (package image), and
// restored: every request of a pool starts from the same bytes, whatever the one before did. To
// close an isolate, its arena is unmapped; nothing is freed piece by piece.
//
// # Limits
//
// Run limits heap, stack and time. The arena's allocator counts the heap, whose mapped size is also
// bounded. The stack is counted in engine frames, and a large frame counts as several. The engine
// checks the time at branches and calls, and in regular expressions. Once the deadline has passed,
// a watchdog makes it check at every call, which stops loops of slow builtins.
//
// A limit is an exception where the engine can throw one safely. Elsewhere a panic of Go leaves the
// engine, and the isolate is dead: Run returns ErrOverdue, ErrOutOfHeap or ErrOutOfStack. Only the
// plain engine needs a fault for that, inside a long builtin: see HaltsWithoutFault.
//
// A limit in steps is counted at the same checks, and does not depend on the machine: see Usage.
//
// A Meter bounds all memory of a call from outside: arena, stack, and what host functions hold.
//
// # Faults
//
// The translated engine is as unsafe as C. The rewritten one can damage only its own isolate's
// memory, which the host does not trust: see package region. A fault or a panic inside the engine
// is recovered by Run, which marks the isolate dead and returns ErrCrashed. The isolate must then
// be closed. In an enclave a fault would end the process, so the masked form has none.
//
// # Goroutines
//
// None. An isolate is used by one goroutine at a time, its caller's. Each isolate has a timer that
// runs the watchdog during an overdue call.
package runtime
