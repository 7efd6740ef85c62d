// Package enclave tests that concordat-node can run in an enclave, and the scripts that build and
// start one. EGo, and so these tests, exist only for Linux on amd64.
//
// A stand-in for EGo runs nodes under a seccomp filter with EGo's system calls. Where ego is on
// PATH, the same tests also run under it, in simulation if there is no SGX.
package enclave
