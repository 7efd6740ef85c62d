package console

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/url"
	"strings"

	"concordat/node/tools/shared/webui"
)

// explainOutage says in words that a node did not answer, in place of the transport's error. The
// rest of the text stays, and so do all other errors.
func explainOutage(err error) error {
	failed, ok := errors.AsType[*url.Error](err)
	if !ok {
		return err
	}
	at, parseErr := url.Parse(failed.URL)
	op, isNetwork := errors.AsType[*net.OpError](failed)
	var what string
	switch {
	case parseErr != nil:
		return err
	case failed.Timeout():
		what = "did not answer in time"
	case errors.As(failed, new(*net.DNSError)):
		what = "cannot be found in DNS"
	case isNetwork && op.Op == "dial":
		what = "accepts no connection"
	case errors.Is(failed, io.EOF), errors.Is(failed, io.ErrUnexpectedEOF),
		isNetwork && (op.Op == "read" || op.Op == "write"):
		what = "closed the connection without an answer"
	default:
		return err
	}
	return errors.New(strings.Replace(err.Error(), failed.Error(), "the node at "+at.Host+" "+what, 1))
}

// explainOutages makes all calls explain their errors.
func explainOutages(calls map[string]webui.Call) map[string]webui.Call {
	for name, call := range calls {
		calls[name] = func(ctx context.Context, args json.RawMessage) (any, error) {
			result, err := call(ctx, args)
			return result, explainOutage(err)
		}
	}
	return calls
}
