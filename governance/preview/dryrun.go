package preview

import (
	"context"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger/base/escape"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
)

// dryRun is the state of one preview. The goroutine that calls Run owns it.
type dryRun struct {
	governance.DryRun
	ctx     context.Context
	subject Subject
	nodes   Nodes
	p       *governance.Proposal
	result  *Result
	standIn *governance.Node
	before  *stateSummary
	actions []proposedAction
}

func previewProposal(ctx context.Context, engine *governance.Engine, tx *kv.Tx, s Subject,
	nodes Nodes) (*Result, error) {
	node, err := newStandInNode(engine.Node)
	if err != nil {
		return nil, err
	}
	r := &dryRun{ctx: ctx, subject: s, nodes: nodes, standIn: node,
		actions: parseActions(s.Text), result: &Result{
			ProposerID: s.ProposerID, TransactionID: tx.SnapshotID().String(),
			Warnings: []Warning{}, Effects: []Effect{}, Drops: []string{},
			Changes: []TableChanges{},
		}}
	quiet := &governance.Engine{
		Scripts: engine.Scripts, Node: node, SNP: engine.SNP,
		ValidateBuiltin: engine.ValidateBuiltin,
		Log:             func(slog.Level, string, string) {},
	}
	r.DryRun = governance.DryRun{
		Engine: quiet, Tx: tx, Flags: (*ledgerFlags)(r), Wrap: r.wrapNodeActions,
	}
	if r.before, err = readStateSummary(tx); err != nil {
		return nil, err
	}
	return r.result, r.runSteps()
}

// newStandInNode returns a node with made-up keys and secrets. Its signatures prove nothing, and
// its secrets open nothing.
func newStandInNode(of *governance.Node) (*governance.Node, error) {
	key, err := keys.Generate(elliptic.P384(), of.Rand)
	if err != nil {
		return nil, err
	}
	chain := &secret.Chain{}
	if link, ok := of.Secrets.Latest(); ok {
		made, err := secret.Generate(of.Rand)
		if err != nil {
			return nil, err
		}
		if err := chain.Add(link.Start, made, link.PreviousStored); err != nil {
			return nil, err
		}
	}
	return &governance.Node{
		ServiceKey: key, Secrets: chain, Rekeys: &governance.Rekeys{Secrets: chain},
		Rand: of.Rand, Now: of.Now, ChecksFeatures: of.ChecksFeatures,
	}, nil
}

func (r *dryRun) runSteps() error {
	refusal, err := splitRefusal(r.Validate(r.ctx, r.subject.Text))
	if err != nil {
		return err
	}
	r.result.Valid, r.result.Refusal = refusal == "", refusal
	r.checkArguments()
	if err := r.storeProposal(); err != nil {
		return err
	}
	if r.subject.Stored == nil && !r.result.Valid {
		return nil // it would not be stored
	}
	if err := r.reportResolution(); err != nil {
		return err
	}
	if err := r.assumeVotes(); err != nil {
		return err
	}
	failure, err := splitRefusal(r.acceptAssumed(r.subject.Text))
	if err != nil {
		return err
	}
	if failure != "" {
		r.result.Failure, r.result.Effects = failure, []Effect{}
		r.checkActionsSeparately()
		return nil // nothing of it would remain
	}
	r.result.Applies = true
	if err := r.reportChanges(); err != nil {
		return err
	}
	return r.runChecks()
}

// splitRefusal returns the text for members about a script that failed, "" if none did. Errors that
// are not about scripts stay errors.
func splitRefusal(err error) (string, error) {
	var refused *governance.Error
	if errors.As(err, &refused) {
		return refused.Message, nil
	}
	return "", err
}

// storeProposal stores the proposal, because constitutions may look it up.
func (r *dryRun) storeProposal() error {
	if s := r.subject.Stored; s != nil {
		r.p = &governance.Proposal{ID: s.ID, Info: s.Info}
		r.p.Info.Ballots = maps.Clone(s.Info.Ballots)
		r.result.ProposalID, r.result.ProposerID = s.ID, s.Info.ProposerID
		return nil
	}
	id := sha256.Sum256([]byte(r.subject.Text)) // any id will do
	r.p = &governance.Proposal{
		ID: hex.EncodeToString(id[:]), Info: tables.ProposalInfo{
			ProposerID: r.subject.ProposerID, State: tables.Open,
		},
	}
	tables.Proposals.Put(r.Tx, r.p.ID, []byte(r.subject.Text))
	return r.storeBallots(nil)
}

// storeBallots stores the proposal with these ballots.
func (r *dryRun) storeBallots(ballots map[string]string) error {
	if ballots == nil {
		ballots = map[string]string{}
	}
	r.p.Info.Ballots = ballots
	return tables.ProposalsInfo.Put(r.Tx, r.p.ID, r.p.Info)
}

// yesBallot is the pretended ballot of a member.
const yesBallot = "export function vote (proposal, proposerId) { return true; }"

// reportResolution asks the constitution for its decision now, and after one more yes.
func (r *dryRun) reportResolution() error {
	votes, failures, err := r.CountVotes(r.ctx, r.p, r.subject.Text)
	why, err := splitRefusal(err)
	if err != nil {
		return err
	}
	res := &Resolution{Votes: votes, Failures: failures, AfterYesOf: []MemberOutcome{}}
	if why != "" {
		res.Now, res.Votes, res.Failures = Outcome{Failure: why}, map[string]bool{},
			map[string]tables.ScriptFailure{}
		r.result.Resolution = res
		return nil
	}
	if res.Now, err = r.resolveOutcome(votes); err != nil {
		return err
	}
	r.result.Resolution = res
	ballots := r.p.Info.Ballots
	for _, member := range r.before.active {
		if _, voted := ballots[member]; voted || len(res.AfterYesOf) == MaxVoters {
			continue
		}
		o, err := r.outcomeWithYes(ballots, votes, member)
		if err != nil {
			return err
		}
		res.AfterYesOf = append(res.AfterYesOf, MemberOutcome{member, o})
	}
	if err := r.checkCanPass(ballots, res); err != nil {
		return err
	}
	if err := r.reportNeeded(ballots, res); err != nil {
		return err
	}
	return r.storeBallots(ballots)
}

func (r *dryRun) resolveOutcome(votes map[string]bool) (Outcome, error) {
	state, err := r.Resolve(r.ctx, r.p, r.subject.Text, votes)
	why, err := splitRefusal(err)
	return Outcome{State: state, Failure: why}, err
}

// outcomeWithYes pretends that a member voted too.
func (r *dryRun) outcomeWithYes(ballots map[string]string, votes map[string]bool,
	members ...string) (Outcome, error) {
	ballots, votes = maps.Clone(ballots), maps.Clone(votes)
	if ballots == nil {
		ballots = map[string]string{}
	}
	for _, m := range members {
		ballots[m], votes[m] = yesBallot, true
	}
	if err := r.storeBallots(ballots); err != nil {
		return Outcome{}, err
	}
	return r.resolveOutcome(votes)
}

// wrapNodeActions puts the dry run between the constitution and the stand-in node.
func (r *dryRun) wrapNodeActions(inner api.NodeActions) api.NodeActions {
	return &reportingActions{inner, r}
}

func (r *dryRun) addEffect(name, format string, args ...any) {
	e := Effect{name, fmt.Sprintf(format, args...)}
	if !slices.Contains(r.result.Effects, e) {
		r.result.Effects = append(r.result.Effects, e)
	}
}

// ledgerFlags notes the requests about ledger files.
type ledgerFlags dryRun

// ForceChunk implements governance.Flags.
func (f *ledgerFlags) ForceChunk() {
	(*dryRun)(f).addEffect("triggerLedgerChunk",
		"The ledger chunk would end with the deciding vote.")
}

// ForceSnapshot implements governance.Flags.
func (f *ledgerFlags) ForceSnapshot() {
	(*dryRun)(f).addEffect("triggerSnapshot",
		"The service would make a snapshot at the next signature.")
}

// reportingActions notes the constitution's requests to the node, and answers with stand-ins.
type reportingActions struct {
	api.NodeActions
	r *dryRun
}

// TriggerLedgerRekey implements ccf.node.triggerLedgerRekey.
func (a *reportingActions) TriggerLedgerRekey() error {
	err := a.NodeActions.TriggerLedgerRekey()
	if err == nil {
		a.r.addEffect("triggerLedgerRekey",
			"A new ledger secret would encrypt what is written after the deciding vote. %s",
			a.r.describeShares())
	}
	return err
}

// TriggerRecoverySharesRefresh implements ccf.node.triggerRecoverySharesRefresh.
func (a *reportingActions) TriggerRecoverySharesRefresh() error {
	err := a.NodeActions.TriggerRecoverySharesRefresh()
	if err == nil {
		text := a.r.describeShares()
		if a.r.before.service.Status == tables.ServiceOpen {
			text += " A new ledger secret would follow by itself."
		}
		a.r.addEffect("triggerRecoverySharesRefresh", "%s", text)
	}
	return err
}

// describeShares describes who would get a share, from the row that was just written.
func (r *dryRun) describeShares() string {
	row, _, err := tables.Shares.Get(r.Tx)
	if err != nil {
		return "" // the transaction's own error is checked at the end
	}
	return fmt.Sprintf("%s would get new recovery shares; the old ones would open nothing that is written from then on.",
		escape.Plural(len(row.EncryptedShares), "member", "members"))
}

// TransitionServiceToOpen implements ccf.node.transitionServiceToOpen.
func (a *reportingActions) TransitionServiceToOpen(previous, next []byte) error {
	err := a.NodeActions.TransitionServiceToOpen(previous, next)
	if err != nil {
		return err
	}
	now, _, err := tables.Service.Get(a.r.Tx)
	switch {
	case err != nil:
		return err
	case now.Status == a.r.before.service.Status:
		a.r.addEffect("transitionServiceToOpen",
			"The service is %s already: nothing would change.", now.Status)
	case now.Status == tables.ServiceOpen:
		a.r.addEffect("transitionServiceToOpen", "The service would open to users. %s",
			a.r.describeShares())
	default:
		a.r.addEffect("transitionServiceToOpen", "The service would wait for recovery shares.")
	}
	return nil
}

// standInIssuer returns the certificate of the service, and a similar one of the stand-in key.
func (a *reportingActions) standInIssuer() (real *x509.Certificate, issuer keys.Issuer, err error) {
	row, _, err := tables.Service.Get(a.r.Tx)
	if err != nil {
		return nil, issuer, err
	}
	if real, err = keys.ParseCertPEM([]byte(row.Cert)); err != nil {
		return nil, issuer, err
	}
	issuer.Key = a.r.standIn.ServiceKey
	pem, err := a.issueStandInCert(real, keys.CertValidity(real))
	if err == nil {
		issuer.Cert, err = keys.ParseCertPEM(pem)
	}
	return real, issuer, err
}

// issueStandInCert returns a certificate of the stand-in key with the name of a service.
func (a *reportingActions) issueStandInCert(real *x509.Certificate,
	w keys.Validity) ([]byte, error) {
	n := a.r.standIn
	pem, err := keys.ServiceCert(n.Rand, n.ServiceKey, "CN="+real.Subject.CommonName, w)
	if err != nil { // a name that cannot be written this way
		pem, err = keys.ServiceCert(n.Rand, n.ServiceKey, "CN=Service", w)
	}
	return pem, err
}

// EndorsedCertificate implements ccf.network.generateEndorsedCertificate.
func (a *reportingActions) EndorsedCertificate(csrPEM, validFrom string,
	days uint64) (string, error) {
	w, err := governance.ParseValidity(validFrom, days)
	if err != nil {
		return "", err
	}
	_, issuer, err := a.standInIssuer()
	if err != nil {
		return "", err
	}
	pem, err := keys.EndorseNode(a.r.standIn.Rand, []byte(csrPEM), issuer, w)
	return string(pem), err
}

// NetworkCertificate implements ccf.network.generateNetworkCertificate.
func (a *reportingActions) NetworkCertificate(validFrom string, days uint64) (string, error) {
	w, err := governance.ParseValidity(validFrom, days)
	if err != nil {
		return "", err
	}
	real, _, err := a.standInIssuer()
	if err != nil {
		return "", err
	}
	pem, err := a.issueStandInCert(real, w)
	return string(pem), err
}
