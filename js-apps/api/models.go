package api

import (
	"context"
	"errors"
	"time"

	"concordat/js-apps/runtime"
)

var (
	nameModels      = runtime.NewName("models")
	modelsFunctions = []function{fn("infer", 2, exactly(2, impurely(infer)))}
)

// WrongRequest marks an error of a ModelsView as a mistake in the script's request.
type WrongRequest struct{ Err error }

// Error implements error.
func (w WrongRequest) Error() string { return w.Err.Error() }

// infer implements concordat.models.infer(name, request).
func infer(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	name, ok := i.Text(args[0])
	if !ok {
		return runtime.Exception
	}
	text := i.Stringify(args[1])
	defer i.Free(text)
	if text.IsException() {
		return text
	}
	request, ok := i.AppendText(nil, text)
	if !ok {
		return runtime.Exception
	}
	answer, err := of(i).call.infer(i, name, request)
	switch {
	case errors.As(err, &WrongRequest{}):
		return i.Throw(runtime.TypeError, "Failed to infer: "+err.Error())
	case err != nil:
		return i.Throw(runtime.InternalError, "Failed to infer: "+err.Error())
	}
	return i.ParseJSON(answer, name)
}

// infer asks a model beside the script's clock, since the watchdog cannot interrupt it. All
// inferences of a call must end within the time that the script had left at the first.
func (c *call) infer(i *runtime.Isolate, name string, request []byte) (answer []byte, err error) {
	if c.host.Models == nil {
		return nil, errors.New("no models are available")
	}
	if c.inferUntil.IsZero() {
		c.inferUntil = time.Now().Add(i.Remaining())
	}
	ctx, cancel := context.WithDeadline(c.ctx, c.inferUntil)
	defer cancel()
	err = i.Aside(func() (err error) {
		if err = ctx.Err(); err == nil {
			answer, err = c.host.Models.Infer(ctx, name, request)
		}
		return err
	})
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = errors.New("the script's time is over")
	}
	return answer, err
}
