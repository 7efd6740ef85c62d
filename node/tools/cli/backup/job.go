// job.go tells the nodes how far one backup reaches, so that status can judge it by itself.

package backup

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/dial"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/storage/scrub"
)

// jobReportTimeout is the longest that a silent node delays a run.
const jobReportTimeout = 3 * time.Second

func (r *reporter) reportEnd(ctx context.Context, last ledger.Seqno) {
	r.reportJob(ctx, url.Values{"last": {strconv.FormatUint(last, 10)}})
}

func (r *reporter) retireJob(ctx context.Context) (wasKnown bool) {
	return r.reportJob(ctx, url.Values{"retired": {"true"}})
}

// isRetired reports whether a node knows that the organisation has retired this backup.
func (r *reporter) isRetired(ctx context.Context) bool {
	service, err := client.New(client.Options{URL: r.urls, ServiceCert: r.cert})
	if err != nil {
		return false
	}
	defer service.Close()
	ctx, cancel := context.WithTimeout(ctx, keyringReportTimeout)
	defer cancel()
	var storage struct{ Nodes []scrub.Report }
	_ = service.GetJSON(ctx, "/node/network/storage", &storage) // silence retires nothing
	own := scrub.BackupJob{MemberID: r.member, Label: r.label}
	for _, node := range storage.Nodes {
		if i := slices.IndexFunc(node.BackupJobs, own.IsSameJob); i >= 0 &&
			node.BackupJobs[i].IsRetired {
			return true
		}
	}
	return false
}

// reportJob tells all nodes at once. It serves only monitoring, so a failure is no error: CCF's
// nodes refuse it, and so do all nodes if the run has no organisation's key.
func (r *reporter) reportJob(ctx context.Context, query url.Values) (wasKnown bool) {
	if r.urls == "" {
		return false
	}
	dial.Await(ctx, strings.Split(r.urls, ",")...)
	ctx, cancel := context.WithTimeout(ctx, jobReportTimeout)
	defer cancel()
	query.Set("label", r.label)
	query.Set("member", r.member)
	var all sync.WaitGroup
	var isKnown atomic.Bool
	for address := range strings.SplitSeq(r.urls, ",") {
		all.Go(func() {
			node, err := client.New(client.Options{URL: address, ServiceCert: r.cert})
			if err != nil {
				return
			}
			defer node.Close()
			var recorded nodeapi.BackupRecorded
			a, err := node.Do(ctx, http.MethodPost, "/node/backup:report?"+query.Encode(), nil, nil)
			if err == nil && json.Unmarshal(a.Body, &recorded) == nil && recorded.WasKnown {
				isKnown.Store(true)
			}
		})
	}
	all.Wait()
	return isKnown.Load()
}
