package operator

import (
	"net/http"

	"concordat/node/http/frontend"
)

// describe adds the schemas of the answers for the OpenAPI document. The conformance runs check
// every answer against them.
func describe(list []frontend.Endpoint) []frontend.Endpoint {
	for i := range list {
		if d, ok := documented[list[i].Verb+" "+list[i].Path]; ok {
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

type members = map[string]any

var (
	warningSchema = object(members{
		"certificate": oneOf("service", "node", "node_self_signed", "ca_cert_bundle"),
		"name?":       text, "state": oneOf("expires_soon", "expired", "not_yet_valid"),
		"not_before": text, "not_after": text,
		"seconds_left": Schema{"type": "integer"}, "message": text,
	})
	// An interface has the members of the node's configuration, with CCF's names.
	nodeSchema = object(members{
		"certificate_warning?": warningSchema, "last_written": count, "node_data": AnyJSON,
		"node_id": hash, "primary": flag,
		"rpc_interfaces": mapOf(Schema{"type": "object"}),
		"status":         oneOf("Pending", "Trusted", "Retired"),
	})
	nodesSchema   = object(members{"nodes": list(nodeSchema)})
	addressSchema = object(members{"address": text})
	quoteSchema   = object(members{
		"endorsements": base64Text, "format": text, "measurement?": text, "node_id": hash,
		"raw": base64Text, "uvm_endorsements?": base64Text,
	})
	healingSchema = object(members{
		"service": hash, "address": text, "nodes": count, "vote?": text, "waiting?": text,
		"members?": count, "late?": flag, "reached?": TxID,
		"veto?": object(members{"address": text, "opened": flag}),
	})
	lineageSchema = object(members{
		"services?":     list(object(members{"recovery_count": count, "key_id?": hash})),
		"named_key_id?": hash,
	})
	networkSchema = object(members{
		"current_service_create_txid": orNull(TxID), "current_view": orNull(count),
		"primary_id": orNull(hash), "recovery_count": count,
		"service_certificate": text, "service_data": AnyJSON, "service_status": text,
		"lineage?": lineageSchema, "self_healing?": healingSchema, "replacements?": object(members{
			"used": count, "left": count, "newest?": object(members{
				"again?": count, "node_id": hash, "replaces": hash, "rule": count,
				"silent_seconds": count, "used": count,
			}),
		}), "certificate_renewal?": object(members{
			"days_left": count, "node_days": count, "service_days": count,
			"newest?": object(members{
				"nodes": list(hash), "rule": count, "service": flag,
			}),
		}),
	})
	consensusSchema = object(members{"details": object(members{
		"acks": mapOf(object(members{"last_received_ms": count, "seqno": count})),
		"configs": list(object(members{
			"idx": count, "nodes": mapOf(addressSchema), "rid": count,
		})),
		"current_view": count, "leadership_state": oneOf("None",
			"Leader", "Follower", "PreVoteCandidate", "Candidate"),
		"membership_state": oneOf("Active", "Retired"),
		"primary_id":       orNull(hash), "reconfiguration_type": text,
		"retirement_phase?": oneOf("Ordered", "Signed", "Completed", "RetiredCommitted"),
		"ticking":           flag,
	})})
	lagSchema = object(members{"committed": count, "nodes": list(object(members{
		"behind": orNull(count), "last_received_ms": orNull(count), "node_id": hash,
		"seqno": orNull(count), "status": oneOf("Pending", "Trusted", "Retired"),
		"operator?": hash, "waits_because?": text,
	}))})
	sessionsSchema = object(members{"active": count, "peak": count,
		"interfaces": mapOf(object(members{
			"active": count, "peak": count, "soft_cap": count, "hard_cap": count,
			"errors": object(members{
				"parsing": count, "request_header_too_large": count,
				"request_payload_too_large": count,
			}),
		}))})
	levelSchema   = oneOf("ample", "low", "reserve", "full")
	metricsSchema = object(members{
		"disks?": object(members{
			"free_bytes": count, "size_bytes": count, "state": levelSchema,
			"service_state?": levelSchema,
			"nodes?": mapOf(object(members{
				"free_bytes": count, "size_bytes": count, "state": levelSchema,
			})),
		}),
		"sessions": sessionsSchema, "peers?": Schema{
			"type": "object", "additionalProperties": true,
		}, "certificate_warnings?": list(warningSchema),
	})
	jsMetricsSchema = object(members{
		"bytecode_size": count, "bytecode_used": flag, "max_cached_interpreters": count,
		"max_execution_time": count, "max_heap_size": count, "max_stack_size": count,
	})
	configurationSchema = object(members{
		"consensus?": text, "maximum_node_certificate_validity_days?": count,
		"maximum_service_certificate_validity_days?": count,
		"recent_cose_proposals_window_size?":         count, "reconfiguration_type?": text,
		"recovery_threshold?":  count,
		"unattended_recovery?": flag, "verifiable_shares?": flag,
	})
	cosignedSchema = object(members{
		"mldsa?": base64Text, "nodes": list(hash),
		"roots":      list(object(members{"root": hash, "transaction_id": TxID})),
		"signatures": list(object(members{"key": base64Text, "signature": base64Text})),
	})
	receiptSchema = object(members{
		"cert": text, "cosignatures?": cosignedSchema, "leaf?": hash,
		"leaf_components?": object(members{
			"claims_digest?": hash, "commit_evidence": text, "write_set_digest": hash,
		}),
		"node_id": hash, "proof": list(object(members{"left?": hash, "right?": hash})),
		"service_endorsements?": list(text), "signature": base64Text,
	})
)

func query(name string, required bool, schema any) frontend.QueryDoc {
	return frontend.QueryDoc{Name: name, Required: required, Schema: schema}
}

func answers(schema any, params ...frontend.QueryDoc) frontend.Doc {
	return frontend.Doc{Response: schema, Query: params}
}

var readyDoc = frontend.Doc{Success: http.StatusNoContent, Also: []frontend.AnswerDoc{
	{Status: http.StatusServiceUnavailable, Description: "The frontend is not open, or the node is about to stop"},
}}

// documented has the descriptions by verb and path.
var documented = map[string]frontend.Doc{
	"GET /commit": answers(object(members{
		"transaction_id": text, "view_history?": list(TxID),
	}),
		query("view_history", false, oneOf("true", "false")),
		query("view_history_since", false, count)),
	"GET /tx": answers(object(members{
		"status":         oneOf("Unknown", "Pending", "Committed", "Invalid"),
		"transaction_id": TxID,
	}),
		query("transaction_id", true, TxID)),
	"GET /receipt": {
		Response: receiptSchema, Query: []frontend.QueryDoc{query("transaction_id", true,
			TxID), query("format", false, oneOf("json", "cose")),
			query("cosigned", false, oneOf("true", "false"))},
		Also: []frontend.AnswerDoc{
			{Status: http.StatusOK, Media: "application/cose", Schema: Schema{"type": "string", "format": "binary"}},
			{Status: http.StatusAccepted, Description: "The transaction is being fetched: ask again", Media: "text/plain", Schema: text},
		},
	},
	"GET /receipt/cose": {
		Query: []frontend.QueryDoc{query("transaction_id", true, TxID)},
		Also: []frontend.AnswerDoc{
			{Status: http.StatusOK, Media: "application/cose", Schema: Schema{"type": "string", "format": "binary"}},
			{Status: http.StatusAccepted, Description: "The transaction is being fetched: ask again", Media: "text/plain", Schema: text},
		},
	},

	"GET /network": answers(networkSchema),
	"GET /network/nodes": answers(nodesSchema, query("host", false, text),
		query("port", false, text), query("status", false, oneOf("Pending", "Trusted", "Retired"))),
	"GET /network/nodes/{node_id}":    answers(nodeSchema),
	"GET /network/nodes/self":         answers(nodeSchema),
	"GET /network/nodes/primary":      answers(nodeSchema),
	"GET /network/removable_nodes":    answers(nodesSchema),
	"DELETE /network/nodes/{node_id}": answers(flag),
	"GET /network/lag":                answers(lagSchema),

	"GET /state": answers(object(members{
		"last_recovered_seqno?": count, "last_signed_seqno": count, "node_id": hash,
		"recovery_target_seqno?": count, "self_healing?": healingSchema, "startup_seqno": count,
		"stop_notice": flag, "lineage?": lineageSchema,
		"state": oneOf(string(Uninitialized), string(Initialized), string(Pending),
			string(PartOfPublicNetwork), string(PartOfNetwork), string(ReadingPublicLedger),
			string(ReadingPrivateLedger)),
	})),
	"GET /self_signed_certificate": answers(object(members{"self_signed_certificate": text})),
	"GET /version": answers(object(members{
		"ccf_version": text, "quickjs_version": text, "unsafe": flag,
	})),
	"GET /memory": answers(object(members{
		"current_allocated_heap_size": count, "max_total_heap_size": count,
		"peak_allocated_heap_size": count,
	})),
	"GET /metrics": answers(metricsSchema),
	"GET /metrics/history": answers(object(members{
		"at": list(count), "committed_seqno": list(count), "uncommitted_transactions": list(count),
		"sessions": list(count), "memory_bytes": list(count), "requests": mapOf(list(count)),
		"request_seconds_50": list(Schema{"type": "number"}),
		"request_seconds_99": list(Schema{"type": "number"}),
	}), query("since", false, count)),
	"GET /js_metrics": answers(jsMetricsSchema),
	"GET /jwt_keys/refresh/metrics": answers(object(members{
		"attempts": count, "failures": count, "successes": count,
	})),
	"GET /index/strategies": answers(list(object(members{
		"indexed_watermark": text, "name": text, "target_map": text,
	}))),
	"GET /ready/app":         readyDoc,
	"GET /ready/gov":         readyDoc,
	"GET /quotes/self":       answers(quoteSchema),
	"GET /attestations/self": answers(quoteSchema),
	"GET /quotes": answers(object(members{"quotes": list(quoteSchema)}),
		query("retired", false, oneOf("true", "false"))),
	"GET /attestations": answers(object(members{"attestations": list(quoteSchema)}),
		query("retired", false, oneOf("true", "false"))),

	"HEAD /primary":  {Also: []frontend.AnswerDoc{{Status: http.StatusPermanentRedirect, Description: "The primary is where location says"}}},
	"GET /config":    answers(mapOf(addressSchema)),
	"GET /consensus": answers(consensusSchema),

	"GET /service/anchors": answers(object(members{
		"groups": list(cosignedSchema), "mldsa_key?": text,
	})),
	"GET /service/edge": answers(object(members{
		"index": count, "leaf": hash, "siblings": list(hash), "size": count,
	}), query("seqno", true, count)),
	"GET /service/previous_identity": answers(object(members{"previous_service_identity": text})),
	"GET /service/configuration": {
		Response: configurationSchema, Also: []frontend.AnswerDoc{{
			Status:      http.StatusNoContent,
			Description: "The service has no configuration of its own",
		}},
	},
}
