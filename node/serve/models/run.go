// run.go loads and runs models within the node's limits.

package models

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/tensor"
	"concordat/ledger/chunk"
	"concordat/ledger/sealed"
	"concordat/node/serve/http/frontend"
)

// Codes of the errors of this package.
const (
	// CodeNotReady means that the file is not uploaded yet, or that this node has no copy.
	CodeNotReady = "ModelNotReady"
	// CodeRefused means that this node cannot run the model.
	CodeRefused = "ModelRefused"
	// CodeBusy means that other inferences took all slots or all memory.
	CodeBusy = "ModelBusy"
	// CodeTimeout and CodeMemory mean that an inference was stopped at a limit.
	CodeTimeout = "ModelTimeout"
	CodeMemory  = "ModelMemory"
)

func unavailableError(code, format string, args ...any) error {
	return frontend.Unavailable(code, format, args...)
}

var (
	errBusy = unavailableError(CodeBusy,
		"This node is busy with other models: ask again later.")
	errNoPrivateState = unavailableError(CodeNotReady,
		"This node has not read the private part of the ledger yet: ask again later.")
	errNoFastKernels = unavailableError(CodeRefused,
		"This node serves only trees and linear models, because its processor has no AVX2 and FMA: ask a node that has them.")
)

// Ready returns why this node cannot serve a version now, or nil.
func (s *Store) Ready(v *Version) error {
	if err := s.checkRunnable(v); err != nil {
		return err
	}
	loaded, refusal := s.loaded.peekModel(v.cacheKey())
	if loaded != nil || refusal != nil {
		return refusal
	}
	if c, _ := s.files.copyState(v.row.Ready.Key.Name); c.info == nil {
		return noCopyError(c.lastError)
	}
	return nil
}

// checkRunnable returns why this node cannot run a version, as far as the ledger tells.
func (s *Store) checkRunnable(v *Version) error {
	switch f := v.row.Ready; {
	case !onnx.Supports(v.Executor):
		return unsupportedExecutorError(v)
	case f == nil && v.row.Copying != nil:
		return unavailableError(CodeNotReady,
			"Model %s is not ready: its file has not reached a quorum of the nodes yet.", v.Name)
	case f == nil:
		return unavailableError(CodeNotReady,
			"Model %s is not ready: upload its file with `concordat model upload`.", v.Name)
	case f.Neural && !s.cfg.Fast:
		return errNoFastKernels
	case f.Memory > s.cfg.Limits.MaxMemory:
		return s.tooLargeError()
	}
	return nil
}

func unsupportedExecutorError(v *Version) error {
	return unavailableError(CodeRefused, "Model %s was voted for the executor %.40q, and this node has %s: ask a node of another version.", v.Name, v.Executor, onnx.Version)
}

func (s *Store) tooLargeError() error {
	return unavailableError(CodeRefused, "The model needs more than the %d bytes of this node's models.max_memory: raise that, or ask another node.", s.cfg.Limits.MaxMemory)
}

// noCopyError tells a caller that the file is missing. The reason is in the log: it names paths.
func noCopyError(why error) error {
	if why == nil || errors.Is(why, errFetching) {
		return unavailableError(CodeNotReady,
			"This node is still fetching the model's file: ask again later, or ask another node.")
	}
	return unavailableError(CodeNotReady, "This node has no good copy of the model's file, and got none from the others: ask another node, or upload the file again.")
}

// Use calls f with the loaded model. f must not run it.
func (s *Store) Use(ctx context.Context, v *Version, f func(*onnx.Model) error) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Limits.Timeout)
	defer cancel()
	e, err := s.acquireModel(ctx, v)
	if err != nil {
		return err
	}
	defer s.loaded.unpinEntry(e)
	return f(e.model)
}

// Job is one inference.
type Job struct {
	Caller  *frontend.Identity // for whom the fair queue grants the slot
	Inputs  map[string]*tensor.Tensor
	Outputs []string // none is all
	// Finish gets the outputs. It runs within the slot: rendering can cost more than computing.
	Finish func(m *onnx.Model, outputs map[string]*tensor.Tensor) error
}

// Run computes the named outputs, or all, for an anonymous caller. Applications in Go reach it
// through app.App.Host.
func (s *Store) Run(ctx context.Context, v *Version, inputs map[string]*tensor.Tensor,
	outputs ...string) (results map[string]*tensor.Tensor, err error) {
	err = s.RunJob(ctx, v, Job{
		Inputs: inputs, Outputs: outputs,
		Finish: func(_ *onnx.Model, computed map[string]*tensor.Tensor) error {
			results = computed
			return nil
		},
	})
	return results, err
}

// RunJob computes a job. Inputs that do not fit are an onnx.ErrInput.
func (s *Store) RunJob(ctx context.Context, v *Version, job Job) error {
	waiting, cancel := context.WithTimeout(ctx, s.cfg.Limits.Timeout)
	defer cancel()
	e, err := s.acquireModel(waiting, v)
	if err != nil {
		return err
	}
	defer s.loaded.unpinEntry(e)
	caller := identifyCaller(job.Caller)
	if !s.slots.acquireSlot(waiting, caller) {
		return errBusy
	}
	defer s.slots.releaseSlot(caller)
	outputs, err := s.runWithinLimits(ctx, e.model, job.Inputs, job.Outputs)
	if err != nil {
		return err
	}
	return job.Finish(e.model, outputs)
}

func (s *Store) runWithinLimits(ctx context.Context, m *onnx.Model,
	inputs map[string]*tensor.Tensor,
	outputs []string) (map[string]*tensor.Tensor, error) {
	l := &s.cfg.Limits
	running, cancel := context.WithTimeout(ctx, l.Timeout)
	defer cancel()
	out, err := m.Run(running, inputs,
		onnx.Options{Threads: l.Threads, Memory: l.MaxRunMemory, Outputs: outputs})
	switch {
	case errors.Is(err, onnx.ErrLimit):
		return nil, frontend.Errorf(http.StatusBadRequest, CodeMemory,
			"The inference needs more than the %d bytes of this node's models.max_run_memory: send fewer rows.", l.MaxRunMemory)
	case err != nil && ctx.Err() != nil:
		return nil, unavailableError(CodeTimeout, "The inference was stopped, because its request ended.")
	case err != nil && running.Err() != nil:
		return nil, unavailableError(CodeTimeout,
			"The inference was stopped after the %s of this node's models.timeout: send fewer rows.", l.Timeout)
	}
	return out, err
}

// acquireSemaphore waits for a slot of a buffered channel. Waiters get them in the order in which
// they came.
func acquireSemaphore(ctx context.Context, semaphore chan<- struct{}) bool {
	select {
	case semaphore <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// acquireModel returns a loaded version, which the caller must unpin. A file that turns out damaged
// is fetched again meanwhile.
func (s *Store) acquireModel(ctx context.Context, v *Version) (e *cacheEntry, err error) {
	if err := s.checkRunnable(v); err != nil {
		return nil, err
	}
	f := v.row.Ready
	for range 2 {
		if loaded, _ := s.loaded.peekModel(v.cacheKey()); loaded == nil {
			if err := s.files.awaitCopy(ctx, f.Key.Name); err != nil {
				return nil, noCopyError(err)
			}
		}
		if e, err = s.pinOrLoad(ctx, f, v.Executor); !errors.Is(err, sealed.ErrDamaged) {
			return e, err
		}
	}
	return nil, noCopyError(err)
}

// pinOrLoad returns the model in a file, which the caller must unpin. The load goes on when ctx
// ends, so that a large model serves a later request.
func (s *Store) pinOrLoad(ctx context.Context, f *modelFile, executor string) (*cacheEntry, error) {
	e, isNew := s.loaded.pinEntry(modelID{f.Key.Name.Content.Hex(), executor})
	if isNew && !s.startGoroutine(func(ctx context.Context) { s.loadEntry(ctx, e, f) }) {
		s.loaded.finishLoad(e, nil, errBusy, false)
	}
	if err := e.awaitLoad(ctx); err != nil {
		s.loaded.unpinEntry(e)
		return nil, err
	}
	return e, nil
}

// awaitLoad returns the result of the load. One that has ended counts even if ctx has, too.
func (e *cacheEntry) awaitLoad(ctx context.Context) error {
	select {
	case <-e.done:
	case <-ctx.Done():
	}
	select {
	case <-e.done:
		return e.err
	default:
		return unavailableError(CodeBusy, "This node is still loading the model: ask again later.")
	}
}

// loadEntry loads the model of an entry. It takes a slot, because a load computes, too.
func (s *Store) loadEntry(ctx context.Context, e *cacheEntry, f *modelFile) {
	if !acquireSemaphore(ctx, s.loaded.loading) {
		s.loaded.finishLoad(e, nil, errBusy, false)
		return
	}
	defer func() { <-s.loaded.loading }()
	if !s.slots.acquireSlot(ctx, loadCaller) {
		s.loaded.finishLoad(e, nil, errBusy, false)
		return
	}
	defer s.slots.releaseSlot(loadCaller)
	m, err := s.loadWithinMemory(ctx, f, e.id.executor)
	if errors.Is(err, sealed.ErrDamaged) {
		s.invalidateCopy(f.Key.Name)
	}
	var refusal *frontend.Error
	s.loaded.finishLoad(e, m, err, errors.As(err, &refusal) && refusal.Code == CodeRefused)
}

// loadWithinMemory loads a model into the memory that is free. If that is too little, it tries once
// more without the models that are not in use.
func (s *Store) loadWithinMemory(ctx context.Context, f *modelFile,
	executor string) (*onnx.Model, error) {
	limit := s.cfg.Limits.MaxMemory
	taken := s.loaded.evictDownTo(limit - max(f.Memory, f.Key.Size))
	m, err := s.loadSealedFile(ctx, f, onnx.Limits{Executor: executor, Memory: limit - taken})
	if errors.Is(err, onnx.ErrLimit) && taken > 0 {
		taken = s.loaded.evictDownTo(0)
		m, err = s.loadSealedFile(ctx, f, onnx.Limits{Executor: executor, Memory: limit - taken})
	}
	switch {
	case errors.Is(err, sealed.ErrDamaged):
		return nil, err
	case errors.Is(err, onnx.ErrLimit) && taken > 0, ctx.Err() != nil:
		return nil, errBusy
	case errors.Is(err, onnx.ErrLimit):
		return nil, s.tooLargeError()
	case errors.Is(err, context.DeadlineExceeded):
		return nil, unavailableError(CodeTimeout, "The model did not load within %s.",
			onnx.LoadTimeout)
	case err != nil:
		return nil, unavailableError(CodeRefused, "This node cannot run the model: %v.", err)
	case m.NeedsFastKernels() && !s.cfg.Fast:
		return nil, errNoFastKernels
	}
	return m, nil
}

// loadSealedFile loads a model from its sealed file, block by block.
func (s *Store) loadSealedFile(ctx context.Context, f *modelFile,
	limits onnx.Limits) (m *onnx.Model, err error) {
	if limits.Memory <= 0 {
		return nil, onnx.ErrLimit
	}
	onDisk, err := chunk.OS.Open(s.files.filePath(f.Key.Name))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", sealed.ErrDamaged, err)
	}
	defer onDisk.Close()
	plain, err := sealed.NewReader(onDisk, f.Key)
	if err != nil {
		return nil, err
	}
	defer func() { // no request is above this goroutine, so a panic would end the node
		if recover() != nil {
			m, err = nil, errors.New("the executor failed while it loaded the file")
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, onnx.LoadTimeout)
	defer cancel()
	return onnx.Load(ctx, plain, f.Key.Size, limits)
}
