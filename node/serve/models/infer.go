package models

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/protocol"
	"concordat/js-apps/onnx/tensor"
	"concordat/ledger"
	"concordat/node/serve/historical"
	"concordat/node/serve/historical/index"
	"concordat/node/serve/http/frontend"
)

// Bounds of one request, which an application may fill with many inferences.
const (
	maxInferences    = 256
	maxCachedOutputs = 64 << 20 // bytes of outputs that are kept for a run after a conflict
)

// renderFactor is about how many times their size tensors take as JSON, and the other way round.
const renderFactor = 4

// Service handles the calls of models, over HTTP and from applications, and records them. It is
// safe for concurrent use.
type Service struct {
	Store   Runner
	History *historical.Cache
	Index   *index.Index
	Random  io.Reader // for salts
	Program string    // its version
	// Slow is the longest time of an inference, with the wait for its model and its slot.
	Slow time.Duration
}

// Runner is the part of a Store that a Service uses, and that applications in Go reach through it.
type Runner interface {
	Ready(v *Version) error
	Use(ctx context.Context, v *Version, f func(*onnx.Model) error) error
	RunJob(ctx context.Context, v *Version, job Job) error
	Run(ctx context.Context, v *Version, inputs map[string]*tensor.Tensor,
		outputs ...string) (map[string]*tensor.Tensor, error)
}

// requestInferences is what a request keeps of its inferences, in frontend.Context.Kept.
type requestInferences struct {
	// results outlive a conflict, so that the next run computes nothing again.
	results map[resultKey]inferenceResult
	size    int64 // of their tensors

	// The rest is about one run of the handler.
	attempt  int
	count    int
	rows     map[string][]byte // of RecordsTable, each without its last bracket
	recorded int64             // their bytes
	claims   []ledger.Digest   // of the inferences in them
}

// resultKey is all that decides a result.
type resultKey struct {
	model          modelID
	input, outputs string
}

type inferenceResult struct {
	outputs     protocol.Tensors
	digest      string
	longestText int // of the model
}

func inferencesFor(c *frontend.Context) *requestInferences {
	k, ok := c.Kept.(*requestInferences)
	if !ok {
		k = &requestInferences{results: map[resultKey]inferenceResult{}}
		c.Kept = k
	}
	if k.attempt != c.Attempt {
		*k = requestInferences{
			results: k.results, size: k.size, attempt: c.Attempt, rows: map[string][]byte{},
		}
	}
	return k
}

// Infer runs a model for an application that runs the request c. The outputs are the caller's own.
// An input that does not fit is a *frontend.Error of status 400.
func (s *Service) Infer(ctx context.Context, c *frontend.Context, name string,
	r *protocol.Request) (*protocol.Answer, error) {
	v, err := Find(c.Tx(), name, "", Caller{Identity: c.Caller, App: true})
	var e *frontend.Error
	if errors.As(err, &e) && e.Status < http.StatusInternalServerError {
		err = errors.New(e.Message) // not a mistake of the application's caller
	}
	if err != nil {
		return nil, err
	}
	if err := r.Check(); err != nil {
		return nil, invalidInputError(err)
	}
	var response *protocol.Answer
	err = s.inferAndRecord(ctx, c, v, r, func(a *protocol.Answer) {
		a.Outputs = a.Outputs.Clone() // the request caches them for the same resultKey
		response = a
	})
	return response, err
}

// inferAndRecord computes an answer with its claims, records it in the request's transaction, and
// passes it to use. All of that happens within the inference's slot, unless the result is known.
func (s *Service) inferAndRecord(ctx context.Context, c *frontend.Context, v *Version,
	r *protocol.Request, use func(*protocol.Answer)) error {
	k := inferencesFor(c)
	if k.count++; k.count > maxInferences {
		return fmt.Errorf("one request may ask models %d times: send many rows in one tensor",
			maxInferences)
	}
	if err := checkRecordable(c, v); err != nil {
		return err
	}
	var salt protocol.Salt
	if _, err := io.ReadFull(s.Random, salt[:]); err != nil {
		return fmt.Errorf("making a salt: %w", err)
	}
	key := resultKey{v.cacheKey(), r.Inputs.Digest(), strings.Join(r.Wanted(), "\xff")}
	respond := func(got inferenceResult) error {
		claims := protocol.NewClaims(v.Digest, key.input, got.digest, salt)
		claims.Executor = v.Executor
		a := r.Answer(v.Name, v.Digest, got.outputs)
		a.Claims = claims.String()
		err := k.recordInference(c, v, inferenceExchange{r, a, got.longestText})
		if err == nil {
			use(a)
		}
		return err
	}
	if got, ok := k.results[key]; ok {
		return respond(got)
	}
	return s.runModel(ctx, c, v, r, func(got inferenceResult) error {
		if err := c.ChargeResponse(k.size + renderFactor*got.outputs.Size()); err != nil {
			return err
		}
		k.cacheResult(key, got)
		return respond(got)
	})
}

// cacheResult remembers a result while the outputs stay within maxCachedOutputs.
func (k *requestInferences) cacheResult(q resultKey, r inferenceResult) {
	if k.size += r.outputs.Size(); k.size <= maxCachedOutputs {
		k.results[q] = r
	}
}

// runModel runs a model, and calls finish within its slot. It stops when the client hangs up.
func (s *Service) runModel(ctx context.Context, c *frontend.Context, v *Version,
	r *protocol.Request, finish func(inferenceResult) error) error {
	ctx, stop := c.UntilHangup(ctx)
	defer stop()
	err := s.Store.RunJob(ctx, v, Job{
		Caller: c.Caller, Inputs: r.Inputs, Outputs: r.Wanted(),
		Finish: func(m *onnx.Model, computed map[string]*tensor.Tensor) error {
			outputs := protocol.Tensors(computed)
			if outputs.Size() > protocol.MaxOutputBytes {
				return invalidInputError(protocol.ErrOutputsTooLarge)
			}
			if err := outputs.Check(); err != nil {
				return err
			}
			return finish(inferenceResult{outputs, outputs.Digest(), m.LongestText()})
		},
	})
	if errors.Is(err, onnx.ErrInput) {
		return invalidInputError(err)
	}
	return err
}

func invalidInputError(err error) error {
	return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidInput, "%s", err.Error())
}
