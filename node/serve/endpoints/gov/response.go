package gov

import (
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"concordat/governance"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/node/serve/http/frontend"
)

const (
	typeJSON = "application/json"
	typeJS   = "text/javascript"
)

func respondJSON(c *frontend.Context, v any) error {
	b, err := jsondoc.Marshal(v)
	if err != nil {
		return err
	}
	return c.Raw(http.StatusOK, typeJSON, b)
}

// statusByCode maps refusals of package governance to statuses. A code without an entry is a 400:
// the caller's mistake.
var statusByCode = map[governance.Code]int{
	governance.Internal:            http.StatusInternalServerError,
	governance.AuthorizationFailed: http.StatusForbidden,
	governance.NotWaitingForShares: http.StatusForbidden,
	governance.AlreadyRecovering:   http.StatusForbidden,
	governance.ResourceNotFound:    http.StatusNotFound,
	governance.ProposalNotFound:    http.StatusNotFound,
	governance.VoteNotFound:        http.StatusNotFound,
}

// toHTTPError turns an error of package governance into a response.
func toHTTPError(c *frontend.Context, err error) error {
	var refused *governance.Error
	if !errors.As(err, &refused) {
		return err
	}
	if refused.KeepWrites {
		c.SetApplyWrites(true)
	}
	status, ok := statusByCode[refused.Code]
	if !ok {
		status = http.StatusBadRequest
	}
	return frontend.Errorf(status, string(refused.Code), "%s", refused.Message)
}

// withErrorLog writes every error response to the node's log, as CCF does: members ask operators
// why a request was refused. That a member has not voted yet is no refusal, and followers poll it.
func (h *Handlers) withErrorLog(handler handlerFunc) handlerFunc {
	return func(c *frontend.Context) error {
		err := handler(c)
		var refused *frontend.Error
		if !errors.As(err, &refused) || h.engine.Log == nil ||
			refused.Code == frontend.CodeVoteNotFound {
			return err
		}
		if suppressed, ok := h.errorLog.allowLine(time.Now()); ok {
			text := fmt.Sprintf("%s %s: %d %s: %s", c.Req.Method, escape.Truncate(c.Local, maxPath),
				refused.Status, refused.Code, escape.Truncate(refused.Message, maxReason))
			if suppressed > 0 {
				text += fmt.Sprintf(" (%s not logged)",
					escape.Plural(suppressed, "more error before it was",
						"more errors before it were"))
			}
			h.engine.Log(slog.LevelInfo, "gov", text)
		}
		return err
	}
}

// maxPath and maxReason bound the parts of a request in one line of the log, in bytes.
// maxErrorLogsPerSecond bounds the lines in a second, since anybody can cause errors.
const (
	maxPath               = 200
	maxReason             = 2000
	maxErrorLogsPerSecond = 20
)

// errorLogLimiter counts the lines of the current second, and the suppressed ones.
type errorLogLimiter struct {
	mu                sync.Mutex
	second            int64
	lines, suppressed int
}

func (r *errorLogLimiter) allowLine(now time.Time) (suppressed int, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Unix() != r.second {
		r.second, r.lines = now.Unix(), 0
	}
	if r.lines == maxErrorLogsPerSecond {
		r.suppressed++
		return 0, false
	}
	r.lines++
	suppressed, r.suppressed = r.suppressed, 0
	return suppressed, true
}

func notFound(format string, args ...any) error {
	return frontend.Errorf(http.StatusNotFound, frontend.CodeResourceNotFound, format, args...)
}

// idLength is the length of every id: a SHA-256 digest in hexadecimal.
const idLength = 64

// idParam reads a path parameter that is an id. kind is its name in messages.
func idParam(c *frontend.Context, name, kind string) (string, error) {
	id := c.Param(name)
	if _, err := hex.DecodeString(id); err != nil || len(id) != idLength {
		return "", frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidResourceName,
			"'%s' is not a valid hex-encoded %s ID", id, kind)
	}
	return id, nil
}

func proposalParam(c *frontend.Context) (string, error) {
	return idParam(c, "proposalId", "proposal")
}

func memberParam(c *frontend.Context) (string, error) { return idParam(c, "memberId", "member") }

// orNull returns nil for an absent value, for members that are shown as null.
func orNull(v jsondoc.Opaque) any {
	if len(v) == 0 {
		return nil
	}
	return v
}

// decodePathParam undoes the percent encoding of a path parameter.
func decodePathParam(s string) string {
	if !strings.ContainsAny(s, "%+") {
		return s
	}
	return unescapeOrKeep(s)
}
