// Package standin stands in for EGo in tests: its tools sign nothing, and its loader runs a node
// under a seccomp filter with EGo's system calls. EGo exists only for Linux on amd64.
package standin
