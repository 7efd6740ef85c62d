// rank.go orders warnings by their weight. The member's own program does that, so the order is the
// same with nodes of every release.

package review

import (
	"cmp"
	"context"
	"slices"

	"concordat/governance/action"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/base/diff"
	"concordat/node/client"
)

// The ranks of warnings.
const (
	// Danger is for what can end the service, give away its data or its control, or mislead voters.
	Danger = "danger"
	// Caution is for what a voter has to weigh, and for every code that this program does not know.
	Caution = "caution"
	// Note is for what every proposal of its kind brings with it.
	Note = "note"
)

var dangers = []string{
	diff.IncompleteCode, PreviewDiffers, CodeUnclear, Unverified, ConstitutionThrows, ActionsLost,
	preview.NoActiveMember, preview.TooFewParticipants, preview.ThresholdAboveMembers,
	preview.QuorumLost, preview.NoTrustedNodeLeft, preview.ConstitutionRejects,
	preview.ConstitutionChanged, preview.DecidesAlone, preview.NotChecked, preview.NameTaken,
	preview.RecoveryOwner, preview.DecryptsAlone, preview.ThresholdLowered,
	preview.EncryptionKeyShared, preview.UnattendedRecovery, preview.WeakPlatform,
	preview.OperatorStays, preview.AuthorityEnds, preview.Recovery, preview.RevokedKeyReturns,
	preview.OperatorKeyInUse,
}

var notes = []string{preview.LeaverCanRead, preview.PrimaryRemoved, preview.OlderKeysStay}

// RankOf returns the rank that a review gave a warning, or else that of its code.
func RankOf(w client.Warning) string {
	switch {
	case w.Rank != "":
		return w.Rank
	case slices.Contains(dangers, w.Code):
		return Danger
	case slices.Contains(notes, w.Code):
		return Note
	}
	return Caution
}

// SortWarnings gives each warning its rank, and puts the weightiest first.
func SortWarnings(list []client.Warning) {
	for i := range list {
		list[i].Rank = RankOf(list[i])
	}
	order := []string{Danger, Caution, Note}
	slices.SortStableFunc(list, func(a, b client.Warning) int {
		return cmp.Compare(slices.Index(order, a.Rank), slices.Index(order, b.Rank))
	})
}

// RankWarnings ranks and sorts the warnings that a node gave for the text of a proposal. A rank
// that the node sent does not count.
func RankWarnings(ctx context.Context, service *client.Client, text []byte,
	list []client.Warning) {
	steps := action.Describe(text)
	has := func(name string) bool {
		return slices.ContainsFunc(steps, func(s action.Step) bool { return s.Name == name })
	}
	// Seats without a further vote are the purpose of these actions, under a rule that stays.
	keepsRule := (has(action.Admission) || has("set_code_upgrade")) && !has("set_node_replacement")
	isVirtual := slices.ContainsFunc(list,
		func(w client.Warning) bool { return w.Code == preview.WeakPlatform }) &&
		isAllVirtual(ctx, service)
	for i := range list {
		w := &list[i]
		w.Rank = ""
		if w.Code == preview.NodesWithoutVote && keepsRule ||
			w.Code == preview.WeakPlatform && isVirtual {
			w.Rank = Note
		}
	}
	SortWarnings(list)
}

// isAllVirtual reports whether the service is known to have no protection that it could lose.
func isAllVirtual(ctx context.Context, service *client.Client) bool {
	nodes, err := service.Nodes(ctx)
	return err == nil && len(nodes) > 0 && !slices.ContainsFunc(nodes,
		func(e *client.Evidence) bool { return e.Format != string(tables.QuoteVirtual) })
}
