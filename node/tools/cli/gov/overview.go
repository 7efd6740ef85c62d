package gov

import (
	"context"
	"fmt"
	"io"
	"time"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/silence"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/briefing"
)

// overviewTimeout is how long the requests for an overview may make no progress.
const overviewTimeout = 20 * time.Second

// showOverview prints the overview of the service on standard error, since scripts read standard
// output. If the node does not give it, the member is told so, and the command goes on.
func (a app) showOverview(ctx context.Context, service *client.Client) {
	ctx, timer := silence.WithTimeout(ctx, overviewTimeout)
	defer timer.Stop()
	text, err := briefing.New(service).Overview(ctx)
	if err != nil {
		text = "WARNING: the state of the service cannot be shown: " + escape.Line(err.Error()) + "\n"
	}
	fmt.Fprintln(a.Err, text)
}

// showOverviewIfOpening prints the overview if the proposal opens the service.
func (a app) showOverviewIfOpening(ctx context.Context, service *client.Client, text []byte) {
	if briefing.OpensService(text) {
		a.showOverview(ctx, service)
	}
}

// showOverviewBeforeVote is like showOverviewIfOpening for a submitted proposal. If its text cannot
// be read, the vote itself reports why.
func (a app) showOverviewBeforeVote(ctx context.Context, service *client.Client, id string) {
	fetchCtx, timer := silence.WithTimeout(ctx, overviewTimeout)
	defer timer.Stop()
	if text, err := service.Actions(fetchCtx, id); err == nil {
		a.showOverviewIfOpening(ctx, service, text)
	}
}

// ifConnected calls do if the flags name a service. A request can be prepared without one.
func (f *memberFlags) ifConnected(do func(*client.Client)) {
	if service, err := f.Connect(); err == nil {
		defer service.Close()
		do(service)
	}
}

// printOverview prints the overview as the result of a command.
func (a app) printOverview(ctx context.Context, f *memberFlags) error {
	if f.usesVault() {
		return cmdutil.Usagef("--dry-run signs nothing: it excludes --prepare and --finish")
	}
	service, err := f.Connect()
	if err != nil {
		return err
	}
	text, err := briefing.New(service).Overview(ctx)
	if err != nil {
		return err
	}
	return a.Print(map[string]string{"overview": text}, func(w io.Writer) { fmt.Fprint(w, text) })
}
