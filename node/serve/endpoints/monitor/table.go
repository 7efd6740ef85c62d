package monitor

import (
	"concordat/ledger/kv"
	"concordat/node/host/budget"
	"concordat/node/host/metrics"
	"concordat/node/nodeapi"
	"concordat/node/serve/endpoints/operator"
	"concordat/node/storage/scrub"
)

// seriesSpec is a row in the table of what monitors see.
type seriesSpec struct {
	name, labels, help string // with commas between labels
	read               sampleReader
}

// seriesTable lists all series beside those of Go and the process. Their names, after "concordat_",
// are for ever, because alerts of operators have them. Units are base units. No label holds a
// request's path, a user or the id of a node, since these have no bound or change with restarts.
var seriesTable = []seriesSpec{
	{"build_info", "version,go_version,platform", "What runs here; always 1.", buildInfo},
	{"node_state", "state", "1 for the state that the node is in, 0 for the others.", nodeState},
	{"node_owner", "owner,host", "The organisation that runs this node, and the node's host for other nodes; 1 if the ledger has its record.", nodeOwner},
	{"node_stalled_seconds", "part", "Age of the oldest unfinished work in a part of this node that is stuck; only while one is.", ownStall},
	{"node_condition", "code", "1 for each lasting reason for which this node rejects requests; only while it does.", currentConditions},
	{"service_open", "", "Whether users are served.", boolSeries(func(r *scrapeState) bool { return r.Node.Ready("app") })},
	{"service_recoveries", "", "How often the service was recovered; only while users are served.", recoveryCount},

	{"consensus_has_primary", "", "Whether this node knows a primary.", boolSeries(func(r *scrapeState) bool { _, ok := r.Node.PrimaryID(); return ok })},
	{"consensus_is_primary", "", "Whether this node is the primary.", boolSeries(func(r *scrapeState) bool { return r.ledger != nil && r.ledger.CanReplicate() })},
	{"consensus_view", "", "The view of consensus.", ledgerSeries(func(r *scrapeState) uint64 { return r.standing.View })},
	{"consensus_primary_changes_total", "", "Primaries that this node has seen come.", numberSeries(func(r *scrapeState) uint64 { return r.Ledger.Primaries.Load() })},
	{"consensus_voters", "", "Nodes that vote.", ledgerSeries(func(r *scrapeState) uint64 { return uint64(len(r.standing.Voters)) })},
	{"consensus_voters_alive", "", "Nodes that vote, were heard lately, and keep up; only on the primary.", votersAlive},
	{"consensus_peer_lag_transactions", "peer", "Transactions of the primary that another node lacks, by its host; only on the primary.", peerSeries(peerLag)},
	{"consensus_peer_silence_seconds", "peer", "Time since another node was heard, by its host; only on the primary.", peerSeries(peerSilence)},
	{"consensus_peer_stalled_seconds", "peer,part", "Age of the oldest unfinished work in a stuck part of another node that is heard, by its host; only on the primary.", peerStalls},
	{"consensus_commit_wait_seconds", "", "Age of the oldest write that is not committed, or the wait of a recent commit if that is longer; only on the primary.", commitSeries(func(h operator.Health) float64 { return h.CommitWait.Seconds() })},
	{"consensus_commit_timeout_seconds", "", "The wait above which writes are late; only on the primary.", commitSeries(func(h operator.Health) float64 { return h.CommitTimeout.Seconds() })},
	{"consensus_standby", "", "Whether the operator keeps this node from leading.", boolSeries(func(r *scrapeState) bool { return r.Node.Health().Standby })},

	{"ledger_appended_seqno", "", "The newest transaction.", ledgerSeries(func(r *scrapeState) uint64 { return r.ledger.Last().Seqno })},
	{"ledger_committed_seqno", "", "The newest committed transaction.", ledgerSeries(func(r *scrapeState) uint64 { return r.ledger.Committed().Seqno })},
	{"ledger_signed_seqno", "", "The newest committed signature transaction.", ledgerSeries(func(r *scrapeState) uint64 { return r.Node.LastSigned() })},
	{"ledger_commit_duration_seconds", "", "Time from a transaction's place in the order to its commit; only on the primary.", histogramSeries(func(r *scrapeState) *metrics.Histogram { return &r.Ledger.Commits })},
	{"ledger_sync_duration_seconds", "", "Time that the disk takes to keep new transactions.", histogramSeries(func(r *scrapeState) *metrics.Histogram { return &r.Ledger.Syncs })},
	{"ledger_written_bytes_total", "", "Bytes appended to the ledger.", numberSeries(func(r *scrapeState) uint64 { return r.Ledger.Written.Load() })},
	{"ledger_free_bytes", "", "Free space of the fullest disk that the node needs.", freeBytes},
	{"ledger_whole", "", "Whether this node, with its archive, has the files of the ledger from the first transaction on, and knows of no damage in them.", wholeLedger},
	{"snapshot_seqno", "", "The newest snapshot in this node's folder.", newestSnapshot},
	{"state_bytes", "place", "Memory of the state: its newest writes, a cache, and a filter of its keys.", coarseBytes(stateBytes)},
	{"state_disk_operation_age_seconds", "", "Age of the oldest running operation on the files of the state and the index; 0 if none runs.", baseSeries(func(g kv.BaseGauges) float64 { return g.OldestDiskOperation.Seconds() })},
	{"state_slow_disk_operations_total", "", "Such operations that took a second or more.", baseSeries(func(g kv.BaseGauges) float64 { return float64(g.SlowDiskOperations) })},
	{"state_sublevels", "", "Layers of the state's files that are not merged yet, and that a read may have to search. Above 12, writes are slowed.", baseSeries(func(g kv.BaseGauges) float64 { return float64(g.Sublevels) })},
	{"state_compaction_debt_bytes", "", "An estimate of what must be rewritten until the state's files are merged.", coarseBytes(baseSeries(func(g kv.BaseGauges) float64 { return float64(g.DebtBytes) }))},
	{"state_write_stall_seconds_total", "cause", "Time that committed writes waited on their way to the state's files: for the disk, or because of debt.", stateStalls},
	{"snapshot_too_large", "", "Whether the newest snapshot that was due was above 64 GiB.", boolSeries(func(r *scrapeState) bool { return r.Node.SnapshotTooLarge() })},

	{"damaged_files", "place", "Files that are damaged or missing, and that the node could not repair.", damagedFiles},
	{"keyring_loaded", "", "1 if the node has the keyring of erasable data in memory. Absent if the service has none.", keyringSeries(isKeyringLoaded)},
	{"keyring_stored", "", "1 if the node has a good file of the keyring on its disk, and can replace it. Absent if the service has none.", keyringSeries(isKeyringStored)},
	{"keyring_subjects", "", "Subjects that have a key, rounded down to thousands. Absent if the service has no keyring.", keyringSeries(countSubjects)},
	{"keyring_subjects_limit", "", "The number of subjects from which on no new one gets a key.", keyringSeries(subjectsLimit)},
	{"index_holes", "", "Parts of the ledger that the index could not read.", ledgerSeries(func(r *scrapeState) uint64 { return uint64(len(r.storage.IndexHoles)) })},
	{"index_lag_transactions", "", "Committed transactions that the index has not read yet, without holes.", ledgerSeries(func(r *scrapeState) uint64 { return r.storage.IndexLag })},
	{"backup_snapshot_seqno", "", "The newest snapshot that a backup has reported to this node; 0 if it has none.", backupSeries(func(b *scrub.BackupSnapshot) uint64 { return b.Seqno })},
	{"backup_snapshot_timestamp_seconds", "", "When that snapshot was made, in seconds since 1970.", backupSeries(func(b *scrub.BackupSnapshot) uint64 { return b.SignedAt })},

	{"backup_last_seqno", "", "The last transaction that a backup has reported to this node.", backupLast},
	{"backup_job_last_seqno", "member,backup", "The same for each backup that has reported with an organisation's key. A retired one lacks nothing.", backupJobsLast},
	{"memory_budget_bytes", "", "The memory that the node divides.", numberSeries(func(r *scrapeState) uint64 { return uint64(r.Budget.Plan.Total) })},
	{"memory_share_bytes", "account", "The part of it that requests may take for one purpose.", accountSeries(func(u budget.Usage) float64 { return float64(u.Capacity) })},
	{"memory_used_bytes", "account", "What requests have of that share.", coarseBytes(accountSeries(func(u budget.Usage) float64 { return float64(u.Used) }))},
	{"memory_timeouts_total", "account", "Requests that waited for memory in vain.", accountSeries(func(u budget.Usage) float64 { return float64(u.Timeouts) })},

	{"http_requests_total", "frontend,code", "Answers, by class of status. Those of a confidential application count as 2xx.", requestCounts},
	{"http_request_duration_seconds", "frontend", "Time from a whole request to its answer.", requestDurations},
	{"http_exceptions_total", "route", "Exceptions, panics and unexpected errors of endpoints, by method and path template; beyond 256 routes as other.", exceptionCounts},
	{"http_sessions", "interface", "Open sessions.", sessionSeries(func(s *interfaceMetrics) int64 { return s.Active })},
	{"http_sessions_refused_total", "interface", "Sessions refused because there were too many.", sessionSeries(func(s *interfaceMetrics) int64 { return s.Refused })},
	{"transaction_conflicts_total", "", "Runs of requests that had to begin again because of other writes.", numberSeries(func(r *scrapeState) uint64 { return r.frontendMetrics.Conflicts })},
	{"script_duration_seconds", "", "Time of calls of the JavaScript application.", histogramSeries(func(r *scrapeState) *metrics.Histogram { return &r.Scripts.Calls })},
	{"script_exceptions_total", "", "Calls of the JavaScript application that ended with an exception.", numberSeries(func(r *scrapeState) uint64 { return r.Scripts.Exceptions.Load() })},

	{"jobs_failing", "", "Jobs of the application that have failed, and wait for a retry.", ledgerSeries(func(r *scrapeState) uint64 { return r.jobs.Failing })},
	{"jobs_overdue_seconds", "", "How long the oldest job that has not run yet is due.", ledgerSeries(func(r *scrapeState) uint64 { return r.jobs.OverdueSeconds })},
	{"time_drift_seconds", "", "How far the time of transactions is ahead of this node's clock, or behind if negative; 0 within a minute.", timeDrift},
	{"log_dropped_lines_total", "kind", "Lines of the log that its reader or its disk did not take: those about a request, and other ones.", droppedLogLines},

	{"peer_sent_bytes_total", "", "Bytes of consensus sent to other nodes.", numberSeries(func(r *scrapeState) uint64 { return r.Node.PeerTraffic().SentBytes })},
	{"peer_dropped_messages_total", "reason", "Messages and connections between nodes that were dropped.", droppedMessages},

	{"nodes", "status", "Nodes in the service's table.", nodesByStatus},
	{"replacements_total", "", "Automatic node replacements.", replacementSeries(func(r *nodeapi.Replacements) uint64 { return r.Used })},
	{"replacements_left", "", "How often nodes may still do so before members vote again.", replacementSeries(func(r *nodeapi.Replacements) uint64 { return r.Left })},
	{"proposals_open", "", "Proposals that wait for votes.", ledgerSeries(func(r *scrapeState) uint64 { return uint64(r.Proposals(r.tx)) })},
	{"certificate_expiry_timestamp_seconds", "certificate", "When the first certificate of a kind expires, in seconds since 1970.", certificateExpiries},
	{"token_key_refresh_failures_total", "", "Failed attempts to fetch the keys of token issuers.", numberSeries(func(r *scrapeState) uint64 { return r.TokenKeys.Metrics().Failures })},
}
