// sgx.go and ego.go get quotes and sealing keys from inside an SGX enclave under EGo. Only builds
// with the tag ego and cgo, which `ego-go build -tags ego` makes, import EGo. In all others OpenSGX
// fails.
//
// EGo's functions are system calls that only its runtime has. Outside an enclave, those for sealing
// keys succeed and return zeros. So OpenSGX is the only way to them, and it requires a report of
// this very enclave.

package device

import (
	"bytes"
	"errors"
	"os"
)

// ErrNotBuilt is the error of Open when EGo is not compiled in.
var ErrNotBuilt = errors.New("this program cannot run in an SGX enclave: build it with `make enclave`")

var errPremain = errors.New("EDG_EGO_PREMAIN lets the host replace the measured files, variables and arguments: unset it, and start the node with `ego run`")

// CheckPremain refuses a process that EGo started for MarbleRun. EGo then mounts all the host's
// files, and takes files, variables and arguments from a server that the host names, under the same
// measurement. That server can change the variable's value, but not remove it.
func CheckPremain() error {
	if _, set := os.LookupEnv("EDG_EGO_PREMAIN"); set {
		return errPremain
	}
	return nil
}

// keyRequestSize is the size of SGX's request for one key (sgx_key_request_t).
const keyRequestSize = 512

// variableRanges lists the parts of a request that may differ between the keys of one enclave:
// versions of code and processor, and the random part.
var variableRanges = [][2]int{{4, 6}, {8, 24}, {40, 72}}

// isSameKeyPolicy compares a request from the disk with a current one. The key must depend on the
// enclave's measurement and on its debug flag, as in all requests made here. Otherwise another
// enclave of the operator could have made the box.
func isSameKeyPolicy(info, current []byte) bool {
	if len(info) != keyRequestSize || len(current) != keyRequestSize {
		return false
	}
	a, b := bytes.Clone(info), bytes.Clone(current)
	for _, part := range variableRanges {
		clear(a[part[0]:part[1]])
		clear(b[part[0]:part[1]])
	}
	return bytes.Equal(a, b)
}
