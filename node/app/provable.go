package app

import (
	"errors"

	"concordat/ledger/answer"
	"concordat/node/serve/http/frontend"
)

// Provable binds this program, the caller, the request and the answer to the receipt of each write.
// A caller with an identity gets the same for a read or a refusal by sending
// "x-concordat-wait: committed+proof". A digest of Ctx.SetClaims becomes a part of the proof.
//
// The answer must be final when the handler returns. So the endpoint can have neither Finish,
// AfterCommitWithReceipt nor Ctx.OnLocalCommit.
func Provable() Option { return func(e *endpoint) { e.provable = true } }

// identifyProgram is the frontend.Endpoint.ProvenApp of an endpoint.
func (e *endpoint) identifyProgram(*frontend.Context) answer.App { return e.host.Program }

var errLocalCommitOnProof = errors.New(
	"the proof would lack what OnLocalCommit does: remove it, or the option app.Provable")
