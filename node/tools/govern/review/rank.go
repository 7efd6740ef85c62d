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
	"concordat/node/client"
)

// The ranks of warnings.
const (
	// Danger stops a signature until the member accepts it by name. It is for all that lets more
	// parties read or loses data, and for a view that could hide either.
	Danger = "danger"
	// Caution is for what a voter has to weigh.
	Caution = "caution"
	// Note is for what every proposal of its kind brings with it.
	Note = "note"
)

// cautions and notes let no further party read, and lose no data. Every other code is a danger, so
// that none is overlooked, also if only a newer node knows it.
var (
	cautions = []string{
		CutOff, NotRun,
		preview.ArgumentUnknown, preview.AuthorityEnds, preview.AuthorityExposed,
		preview.CallersStay, preview.CannotPass, preview.CertificateEnds,
		preview.CertificateNotYetValid, preview.DoesNothing, preview.EncryptionKeyUnusable,
		preview.EndpointHidden, preview.EndpointPublic, preview.EndsTrial, preview.ErasureOff,
		preview.FollowersRecover, preview.HybridKeysOnly, preview.JobsStranded,
		preview.KeyringNeeded, preview.KeysAttested, preview.KeysReplaced,
		preview.LastMeasurementRemoved, preview.LeaverKeepsRight, preview.MemberCannotSign,
		preview.MemberDemoted, preview.MemberKeyInUse, preview.NoEndpointLeft,
		preview.NoFailureLeft, preview.NoKeyToSpare, preview.NoLongerValid, preview.NoRecord,
		preview.NoUserLeft, preview.NodeSeals, preview.QueryChanges, preview.RecordChanged,
		preview.RestartNeedsVote, preview.UsersCovered, preview.WithoutUse,
	}
	notes = []string{preview.LeaverCanRead, preview.PrimaryRemoved, preview.OlderKeysStay}
)

// RankOf returns the rank that a review gave a warning, or else that of its code.
func RankOf(w client.Warning) string {
	switch {
	case w.Rank != "":
		return w.Rank
	case slices.Contains(cautions, w.Code):
		return Caution
	case slices.Contains(notes, w.Code):
		return Note
	}
	return Danger
}

// Dangers returns the codes of the dangers among some warnings, each once.
func Dangers(list []client.Warning) (codes []string) {
	for _, w := range list {
		if RankOf(w) == Danger && !slices.Contains(codes, w.Code) {
			codes = append(codes, w.Code)
		}
	}
	return codes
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
