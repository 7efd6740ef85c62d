//go:build integration

package hours

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"

	"concordat/ledger/base/retry"
	"concordat/node/client"
	"concordat/tests/robustness/oplog"
)

// The registers of the app. The first three names are followed by a number.
const (
	sharedPrefix    = "shared-"
	orderedPrefix   = "ordered-"
	deliveredPrefix = "delivered-"
	minuteRegister  = "minute"

	sharedRegisters = 16
)

// The names of the answers that the verdict treats specially.
const (
	event      = "event"
	order      = "order of a job"
	provedRead = "read with proof"
	staleRead  = "stale read"
	// writeBeside is made while an act of the rival is in force.
	writeBeside = "write beside the rival"
)

// calls are one round of a user.
var calls = []struct {
	name string
	run  func(*user, context.Context, *answer) error
}{
	{"swap", (*user).swap},
	{"linearizable read", (*user).readLatest},
	{order, (*user).order},
	{staleRead, (*user).readStale},
	{"range", (*user).readRange},
	{"swap, sent twice", (*user).swapTwice},
	{"read of the past", (*user).readPast},
	{provedRead, (*user).readWithProof},
	{"old receipt", (*user).fetchOldReceipt},
	{finance, (*user).finance},
	{checkInvoice, (*user).checkInvoice},
}

func (u *user) chooseRegister(a *answer) (path string) {
	a.Key = fmt.Sprint(sharedPrefix, u.random.IntN(sharedRegisters))
	return "/app/registers/" + a.Key
}

// accept notes a result. Its body has the fields got and rows, or neither.
func (u *user) accept(a *answer, r *client.Result, outcome oplog.Outcome) error {
	now := u.c.elapsed()
	a.Answer, a.Return, a.Outcome, a.Tx = now, now, outcome, r.TxID()
	var body struct {
		Got  string
		Rows map[string]string
	}
	if err := r.JSON(&body); err != nil {
		return fmt.Errorf("%w: %d %q", errWrong, r.Status, r.Body)
	}
	a.Got, a.Rows = body.Got, body.Rows
	return nil
}

// verifyProof demands that a result has a proof of exactly this call.
func (u *user) verifyProof(r *client.Result, path, request string) error {
	v, err := client.Verify(r.Proof, u.trusted, client.Expect{TxID: r.TxID()})
	if err != nil {
		return fmt.Errorf("%w: its proof of %d bytes: %w", errWrong, len(r.Proof), err)
	}
	if v.Claims == nil || v.Claims.Target != path || string(v.Request) != request ||
		!bytes.Equal(v.Response, r.Body) {
		return fmt.Errorf("%w: it has the proof %s", errWrong, r.Proof)
	}
	return nil
}

// write sends a value that no other call has.
func (u *user) write(ctx context.Context, a *answer, path string, o ...client.CallOption) error {
	u.sent++
	a.Value, a.Outcome = fmt.Sprintf("%d-%06d", u.index, u.sent), oplog.Unknown
	r, err := u.client.Submit(ctx, http.MethodPost, path, a.Value, o...)
	if errors.Is(err, client.ErrNotRun) {
		a.Outcome = oplog.Invalid
	}
	if err != nil {
		return err
	}
	return errors.Join(u.accept(a, r, oplog.Committed), u.verifyProof(r, path, a.Value))
}

func (u *user) swap(ctx context.Context, a *answer) error {
	a.Kind = oplog.Swap
	err := u.write(ctx, a, u.chooseRegister(a))
	if err == nil {
		u.swaps = append(u.swaps, *a)
	}
	return err
}

func (u *user) swapTwice(ctx context.Context, a *answer) error {
	a.Kind = oplog.Swap
	path, key := u.chooseRegister(a), client.WithKey(fmt.Sprint("twice-", u.sent))
	if err := u.write(ctx, a, path, key); err != nil {
		return err
	}
	r, err := u.client.Submit(ctx, http.MethodPost, path, a.Value, key)
	if err != nil {
		return err
	}
	var second answer
	err = u.accept(&second, r, oplog.Committed)
	a.Replay = &oplog.Replay{ID: second.Tx, Got: second.Got}
	return errors.Join(err, u.verifyProof(r, path, a.Value))
}

// order schedules a job, which emits an event.
func (u *user) order(ctx context.Context, a *answer) error {
	a.Kind, a.Key = oplog.Write, fmt.Sprint(orderedPrefix, u.index)
	err := u.write(ctx, a, fmt.Sprint("/app/orders/", u.index))
	if a.Outcome == oplog.Committed {
		u.ordered.Store(a.Value, true)
	}
	return err
}

func (u *user) read(ctx context.Context, a *answer, path string, o ...client.CallOption) error {
	r, err := u.client.Read(ctx, path, o...)
	if err != nil {
		return err
	}
	return u.accept(a, r, oplog.Answered)
}

func (u *user) readLatest(ctx context.Context, a *answer) error {
	a.Kind = oplog.ReadLatest
	return u.read(ctx, a, u.chooseRegister(a))
}

func (u *user) readStale(ctx context.Context, a *answer) error {
	a.Kind = oplog.ReadPlain
	return u.read(ctx, a, u.chooseRegister(a), client.AllowStale())
}

func (u *user) readRange(ctx context.Context, a *answer) error {
	a.Kind, a.Key = oplog.ReadRange, sharedPrefix
	return u.read(ctx, a, "/app/registers")
}

func (u *user) readWithProof(ctx context.Context, a *answer) error {
	a.Kind = oplog.ReadLatest
	path := u.chooseRegister(a)
	r, err := u.client.Read(ctx, path, client.WithProof())
	if err != nil {
		return err
	}
	return errors.Join(u.accept(a, r, oplog.Committed), u.verifyProof(r, path, ""))
}

func (u *user) chooseSwap() (answer, error) {
	if len(u.swaps) == 0 {
		return answer{}, errors.New("no swap of this user has committed")
	}
	return u.swaps[u.random.IntN(len(u.swaps))], nil
}

// readSoon repeats a read while the node fetches from its ledger.
func (u *user) readSoon(ctx context.Context, path string,
	o ...client.CallOption) (*client.Result, error) {
	for {
		r, err := u.client.Read(ctx, path, o...)
		if err != nil || r.Status != http.StatusAccepted {
			return r, err
		}
		if err := retry.Sleep(ctx, pollInterval); err != nil {
			return nil, err
		}
	}
}

func (u *user) readPast(ctx context.Context, a *answer) error {
	old, err := u.chooseSwap()
	if err != nil {
		return err
	}
	a.Kind, a.Key = oplog.ReadPlain, old.Key
	r, err := u.readSoon(ctx, "/app/past/"+old.Key, client.WithHeader(client.TxIDHeader, old.Tx.String()))
	if err != nil {
		return err
	}
	err = u.accept(a, r, oplog.Committed)
	a.Tx = old.Tx
	return err
}

func (u *user) fetchOldReceipt(ctx context.Context, a *answer) error {
	old, err := u.chooseSwap()
	if err != nil {
		return err
	}
	receipt, err := u.client.Receipt(ctx, old.Tx)
	if err != nil {
		return err
	}
	a.Tx, a.Outcome = old.Tx, oplog.Committed
	if _, err := client.Verify(receipt, u.trusted, client.Expect{TxID: old.Tx}); err != nil {
		return fmt.Errorf("%w: %w", errWrong, err)
	}
	return nil
}

func (u *user) proveEvent(ctx context.Context, reader *client.Client, e client.PrivateEvent,
	a *answer) error {
	r, err := reader.Read(ctx, "/app/events?event="+e.Cursor, client.WithProof())
	if err != nil {
		return err
	}
	v, err := client.Verify(r.Proof, u.trusted, client.Expect{})
	if err != nil {
		return fmt.Errorf("%w: %w", errWrong, err)
	}
	if v.Claims == nil || v.Claims.Event == nil || v.Claims.Time != e.Time ||
		!bytes.Equal(v.Response, e.Value) {
		return fmt.Errorf("%w: it has the proof %s", errWrong, r.Proof)
	}
	a.Tx = v.Claims.Event.TxID
	return nil
}
