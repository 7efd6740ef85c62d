package operator

import (
	"net/http"

	"concordat/node/serve/http/frontend"
)

// attachDocs adds the schemas of the responses for the OpenAPI document. The conformance runs check
// every response against them.
func attachDocs(list []frontend.Endpoint) []frontend.Endpoint {
	for i := range list {
		if d, ok := docsByRoute[list[i].Verb+" "+list[i].Path]; ok {
			list[i].Doc = &d
		}
	}
	return list
}

// Short names for the schemas below.
var (
	object, list, mapOf, oneOf, orNull = Object, List, Map,
		OneOf, OrNull
	text, flag, count, base64Text, hash = Text, Flag, Count,
		Base64, Hash
)

type schemaMembers = map[string]any

var (
	warningSchema = object(schemaMembers{
		"certificate": oneOf("service", "node", "node_self_signed", "ca_cert_bundle", "authority",
			"user", "organisation"),
		"common_name?": text,
		"name?":        text, "state": oneOf("expires_soon", "expired", "not_yet_valid"),
		"not_before": text, "not_after": text,
		"seconds_left": Schema{"type": "integer"}, "message": text,
	})
	// An interface has the members of the node's configuration, with CCF's names.
	nodeSchema = object(schemaMembers{
		"certificate_warning?": warningSchema, "last_written": count, "node_data": AnyJSON,
		"node_id": hash, "primary": flag,
		"rpc_interfaces": mapOf(Schema{"type": "object"}),
		"status":         oneOf("Pending", "Trusted", "Retired"),
	})
	nodesSchema   = object(schemaMembers{"nodes": list(nodeSchema)})
	addressSchema = object(schemaMembers{"address": text})
	quoteSchema   = object(schemaMembers{
		"endorsements": base64Text, "format": text, "measurement?": text, "node_id": hash,
		"raw": base64Text, "uvm_endorsements?": base64Text,
	})
	lineageSchema = object(schemaMembers{
		"services?":     list(object(schemaMembers{"recovery_count": count, "key_id?": hash})),
		"named_key_id?": hash,
	})
	networkSchema = object(schemaMembers{
		"current_service_create_txid": orNull(TxID), "current_view": orNull(count),
		"primary_id": orNull(hash), "recovery_count": count, "lacks_quorum?": flag,
		"service_certificate": text, "service_data": AnyJSON, "service_status": text,
		"ca_certificate?": text, "ca_endorsement?": text,
		"announced_authority?": object(schemaMembers{
			"ca_certificate": text, "ca_endorsement?": text, "until": text,
		}),
		"lineage?": lineageSchema,
		"self_healing?": object(schemaMembers{
			"service": hash, "veto": object(schemaMembers{"address": text, "opened": flag}),
		}),
		"recovery_approval?": object(schemaMembers{"nodes_without_sealing": count}),
		"replacements?": object(schemaMembers{
			"used": count, "left": count, "newest?": object(schemaMembers{
				"again?": count, "node_id": hash, "replaces": hash, "rule": count,
				"silent_seconds": count, "used": count, "cause?": oneOf("stopped", "vacant"),
			}),
		}), "certificate_renewal?": object(schemaMembers{
			"days_left": count, "node_days": count, "service_days": count,
			"newest?": object(schemaMembers{
				"nodes": list(hash), "rule": count, "service": flag,
			}),
		}),
	})
	consensusSchema = object(schemaMembers{"details": object(schemaMembers{
		"acks": mapOf(object(schemaMembers{"last_received_ms": count, "seqno": count})),
		"configs": list(object(schemaMembers{
			"idx": count, "nodes": mapOf(addressSchema), "rid": count,
		})),
		"current_view": count, "leadership_state": oneOf("None",
			"Leader", "Follower", "PreVoteCandidate", "Candidate"),
		"membership_state": oneOf("Active", "Retired"),
		"primary_id":       orNull(hash), "reconfiguration_type": text,
		"retirement_phase?": oneOf("Ordered", "Signed", "Completed", "RetiredCommitted"),
		"ticking":           flag,
	})})
	lagSchema = object(schemaMembers{
		"appended": count, "committed": count, "primary_id": hash,
		"commit_wait_ms": count, "commit_timeout_ms": count,
		"nodes": list(object(schemaMembers{
			"behind": orNull(count), "last_received_ms": orNull(count), "node_id": hash,
			"seqno": orNull(count), "status": oneOf("Pending", "Trusted", "Retired"),
			"operator?": hash, "stopped?": flag, "unreachable?": flag, "waits_because?": text,
			"probation?": flag, "stalled?": stallSchema, "standby?": flag,
			"harmful_keys?": list(text), "opposed?": flag, "conditions?": conditionsSchema,
		})),
	})
	sessionsSchema = object(schemaMembers{"active": count, "peak": count,
		"interfaces": mapOf(object(schemaMembers{
			"active": count, "peak": count, "soft_cap": count, "hard_cap": count,
			"errors": object(schemaMembers{
				"parsing": count, "request_header_too_large": count,
				"request_payload_too_large": count,
			}),
		}))})
	levelSchema   = oneOf("ample", "low", "reserve", "full")
	metricsSchema = object(schemaMembers{
		"disks?": object(schemaMembers{
			"free_bytes": count, "size_bytes": count, "state": levelSchema,
			"service_state?": levelSchema,
			"nodes?": mapOf(object(schemaMembers{
				"free_bytes": count, "size_bytes": count, "state": levelSchema,
			})),
		}),
		"sessions": sessionsSchema, "peers?": Schema{
			"type": "object", "additionalProperties": true,
		}, "certificate_warnings?": list(warningSchema),
	})
	jsMetricsSchema = object(schemaMembers{
		"bytecode_size": count, "bytecode_used": flag, "max_cached_interpreters": count,
		"max_execution_time": count, "max_heap_size": count, "max_stack_size": count,
	})
	configurationSchema = object(schemaMembers{
		"consensus?": text, "maximum_node_certificate_validity_days?": count,
		"maximum_service_certificate_validity_days?": count,
		"recent_cose_proposals_window_size?":         count, "reconfiguration_type?": text,
		"recovery_threshold?":  count,
		"unattended_recovery?": flag, "verifiable_shares?": flag,
		"erasure?": object(schemaMembers{"accepted_loss?": text, "grace_seconds": count}),
	})
	cosignedSchema = object(schemaMembers{
		"mldsa?": base64Text, "nodes": list(hash),
		"roots":      list(object(schemaMembers{"root": hash, "transaction_id": TxID})),
		"signatures": list(object(schemaMembers{"key": base64Text, "signature": base64Text})),
	})
	receiptSchema = object(schemaMembers{
		"cert": text, "cosignatures?": cosignedSchema, "leaf?": hash,
		"leaf_components?": object(schemaMembers{
			"claims_digest?": hash, "commit_evidence": text, "write_set_digest": hash,
		}),
		"node_id": hash, "proof": list(object(schemaMembers{"left?": hash, "right?": hash})),
		"service_endorsements?": list(text), "signature": base64Text, "ca_endorsement?": text,
	})
)

func queryDoc(name string, required bool, schema any) frontend.QueryDoc {
	return frontend.QueryDoc{Name: name, Required: required, Schema: schema}
}

func responseDoc(schema any, params ...frontend.QueryDoc) frontend.Doc {
	return frontend.Doc{Response: schema, Query: params}
}

var readyDoc = frontend.Doc{Success: http.StatusNoContent, Also: []frontend.AnswerDoc{
	{Status: http.StatusServiceUnavailable, Description: "The frontend is not open, or the node is about to stop"},
}}

// docsByRoute has the descriptions by verb and path.
var docsByRoute = map[string]frontend.Doc{
	"GET /commit": responseDoc(object(schemaMembers{
		"transaction_id": text, "view_history?": list(TxID),
	}),
		queryDoc("view_history", false, oneOf("true", "false")),
		queryDoc("view_history_since", false, count)),
	"GET /tx": responseDoc(object(schemaMembers{
		"status":         oneOf("Unknown", "Pending", "Committed", "Invalid"),
		"transaction_id": TxID,
	}),
		queryDoc("transaction_id", true, TxID)),
	"GET /receipt": {
		Response: receiptSchema, Query: []frontend.QueryDoc{queryDoc("transaction_id", true,
			TxID), queryDoc("format", false, oneOf("json", "cose")),
			queryDoc("cosigned", false, oneOf("true", "false"))},
		Also: []frontend.AnswerDoc{
			{Status: http.StatusOK, Media: "application/cose", Schema: Schema{"type": "string", "format": "binary"}},
			{Status: http.StatusAccepted, Description: "The transaction is being fetched: ask again", Media: "text/plain", Schema: text},
		},
	},
	"GET /receipt/cose": {
		Query: []frontend.QueryDoc{queryDoc("transaction_id", true, TxID)},
		Also: []frontend.AnswerDoc{
			{Status: http.StatusOK, Media: "application/cose", Schema: Schema{"type": "string", "format": "binary"}},
			{Status: http.StatusAccepted, Description: "The transaction is being fetched: ask again", Media: "text/plain", Schema: text},
		},
	},

	"GET /network": responseDoc(networkSchema),
	"GET /network/nodes": responseDoc(nodesSchema, queryDoc("host", false, text),
		queryDoc("port", false, text),
		queryDoc("status", false, oneOf("Pending", "Trusted", "Retired"))),
	"GET /network/nodes/{node_id}":    responseDoc(nodeSchema),
	"GET /network/nodes/self":         responseDoc(nodeSchema),
	"GET /network/nodes/primary":      responseDoc(nodeSchema),
	"GET /network/removable_nodes":    responseDoc(nodesSchema),
	"GET /network/upgrade":            responseDoc(upgradeSchema),
	"GET /network/vacant_seats":       responseDoc(vacantSeatsSchema),
	"GET /network/storage":            responseDoc(storageSchema),
	"GET /keyring":                    responseDoc(keyringSchema),
	"GET /time":                       responseDoc(timeSchema),
	"DELETE /network/nodes/{node_id}": responseDoc(flag),
	"GET /network/expiry":             responseDoc(object(schemaMembers{"warnings": list(warningSchema)})),
	"GET /network/lag":                responseDoc(lagSchema),

	"GET /state": responseDoc(object(schemaMembers{
		"last_recovered_seqno?": count, "last_signed_seqno": count, "node_id": hash,
		"recovery_target_seqno?": count, "startup_seqno": count,
		"stop_notice": flag, "lineage?": lineageSchema,
		"state": oneOf(string(Uninitialized), string(Initialized), string(Pending),
			string(PartOfPublicNetwork), string(PartOfNetwork), string(ReadingPublicLedger),
			string(ReadingPrivateLedger)),
	})),
	"GET /self_signed_certificate": responseDoc(object(schemaMembers{
		"self_signed_certificate": text,
	})),
	"GET /version": responseDoc(object(schemaMembers{
		"ccf_version": text, "quickjs_version": text, "unsafe": flag,
	})),
	"GET /memory": responseDoc(object(schemaMembers{
		"current_allocated_heap_size": count, "max_total_heap_size": count,
		"peak_allocated_heap_size": count,
	})),
	"GET /metrics": responseDoc(metricsSchema),
	"GET /metrics/history": responseDoc(object(schemaMembers{
		"at": list(count), "committed_seqno": list(count), "uncommitted_transactions": list(count),
		"sessions": list(count), "memory_bytes": list(count), "requests": mapOf(list(count)),
		"request_seconds_50": list(Schema{"type": "number"}),
		"request_seconds_99": list(Schema{"type": "number"}),
	}), queryDoc("since", false, count)),
	"GET /js_metrics": responseDoc(jsMetricsSchema),
	"GET /jwt_keys/refresh/metrics": responseDoc(object(schemaMembers{
		"attempts": count, "failures": count, "successes": count,
	})),
	"GET /index/strategies": responseDoc(list(object(schemaMembers{
		"indexed_watermark": text, "name": text, "target_map": text,
	}))),
	"GET /ready/app":         readyDoc,
	"GET /ready/gov":         readyDoc,
	"GET /quotes/self":       responseDoc(quoteSchema),
	"GET /attestations/self": responseDoc(quoteSchema),
	"GET /quotes": responseDoc(object(schemaMembers{"quotes": list(quoteSchema)}),
		queryDoc("retired", false, oneOf("true", "false"))),
	"GET /attestations": responseDoc(object(schemaMembers{"attestations": list(quoteSchema)}),
		queryDoc("retired", false, oneOf("true", "false"))),

	"HEAD /primary":  {Also: []frontend.AnswerDoc{{Status: http.StatusPermanentRedirect, Description: "The primary is where location says"}}},
	"GET /config":    responseDoc(mapOf(addressSchema)),
	"GET /consensus": responseDoc(consensusSchema),

	"GET /health":            responseDoc(selfReportSchema),
	"POST /health:probe":     responseDoc(probeSchema),
	"POST /primary:handover": responseDoc(handOverSchema),
	"PUT /opposed/{id}":      responseDoc(opposedSchema),
	"DELETE /opposed/{id}":   responseDoc(opposedSchema),
	"PUT /standby":           responseDoc(standbySchema),
	"DELETE /standby":        responseDoc(standbySchema),

	"GET /service/anchors": responseDoc(object(schemaMembers{
		"groups": list(cosignedSchema), "mldsa_key?": text,
	})),
	"GET /service/edge": responseDoc(object(schemaMembers{
		"index": count, "leaf": hash, "siblings": list(hash), "size": count,
	}), queryDoc("seqno", true, count)),
	"GET /service/previous_identity": responseDoc(object(schemaMembers{
		"previous_service_identity": text, "ca_endorsement?": text, "unsealed?": flag,
	})),
	"GET /service/configuration": {
		Response: configurationSchema, Also: []frontend.AnswerDoc{{
			Status:      http.StatusNoContent,
			Description: "The service has no configuration of its own",
		}},
	},
}

var timeSchema = object(schemaMembers{
	"recorded": count,
	"nodes?": list(object(schemaMembers{
		"node_id": hash, "clock": count, "drift_seconds": map[string]any{"type": "integer"},
	})),
	"jobs": object(schemaMembers{
		"failing": count, "failing_routes?": list(text), "removed_routes?": list(text),
		"overdue_seconds": count,
	}),
})
