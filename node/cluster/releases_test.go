package cluster

import (
	"errors"
	"fmt"
	"testing"

	"concordat/node/cluster/peer"
	"concordat/tests/fixture"
)

func TestAReleaseIsKnownByTheCallsThatItServes(t *testing.T) {
	for last, want := range map[peer.Kind]string{27: "0.4.0", 17: "0.3.0", 15: "0.2.0", 8: "0.1.0"} {
		fixture.Equal(t, findRelease(func(k peer.Kind) error {
			if k > last {
				return &peer.RemoteError{Text: fmt.Sprintf("calls of kind %d are not served here", k)}
			}
			return nil
		}), want)
	}
	for _, err := range []error{errors.New("timeout"), &peer.RemoteError{Text: "not admitted"}} {
		fixture.Equal(t, findRelease(func(peer.Kind) error { return err }), "")
	}
}
