package preview

import (
	"context"
	"time"

	"concordat/ledger/base/jsondoc"
)

// partsTimeout bounds the runs of guardParts together.
const partsTimeout = 2 * time.Second

// guardParts warns of what the other actions of a failing proposal would do. Ballots stay when the
// cause of the failure is gone, so one action that fails today must not hide the warnings of the
// rest.
func (r *rehearsal) guardParts() {
	doc, err := jsondoc.Parse([]byte(r.subject.Text))
	if err != nil {
		r.warnNotChecked()
		return
	}
	if len(r.asked) < 2 {
		return // there are no other actions
	}
	whole := r.ctx
	ctx, cancel := context.WithTimeout(whole, partsTimeout)
	r.ctx = ctx
	defer func() { cancel(); r.ctx, r.result.Effects = whole, []Effect{} }()
	revert(r.Tx)
	for _, action := range doc.Get("actions").Items() {
		text := `{"actions":[` + string(action.Append(nil)) + `]}`
		if _, err = words(r.Accept(ctx, r.p, text)); err != nil {
			break
		}
	}
	r.result.Warnings = append(r.result.Warnings, proposed(r.Tx).warnings()...)
	if err == nil {
		var after *survey
		if after, err = look(r.Tx); err == nil {
			err = r.guardDeciders(after)
		}
	}
	if err != nil {
		r.warnNotChecked()
	}
}

func (r *rehearsal) warnNotChecked() {
	r.warn(NotChecked,
		"The proposal fails today, and its actions could not all be tried one by one: warnings may be missing.")
}
