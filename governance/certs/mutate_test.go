package certs

import (
	"testing"

	"concordat/tests/fixture/mutant"
)

const renewalFile = "governance/certs/renewal.go"

// mutations drop one limit of renewals each. One run of the tests must find each of them.
var mutations = []mutant.Bug{
	{"while members recover", renewalFile, "service.Status != tables.ServiceOpen", "service.Status == \"\""},
	{"longer than configured", renewalFile, "min(rule.NodeDays, config.NodeValidityDays(), maxDays)", "min(rule.NodeDays, maxDays)"},
	{"any number of days", renewalFile, "config.ServiceValidityDays(), maxDays)", "maxDays)"},
	{"longer than the rule says", renewalFile, ">= daysToDuration(days)", ">= 2*daysToDuration(days)"},
	{"again and again", renewalFile, ".Before(old.NotAfter.Add(-r.leadTime(days)))", ".Before(old.NotBefore)"},
	{"due as soon as it is made", renewalFile, "min(daysToDuration(r.DaysLeft), daysToDuration(days)/2)", "daysToDuration(r.DaysLeft)"},
	{"for a shorter time", renewalFile, "!renewed.NotAfter.After(old.NotAfter)", "false"},
	{"another key", renewalFile, "!bytes.Equal(old.RawSubjectPublicKeyInfo, renewed.RawSubjectPublicKeyInfo) ||", ""},
	{"another name", renewalFile, "!bytes.Equal(old.RawSubject, renewed.RawSubject) ||", ""},
	{"other hosts and rights", renewalFile, "!slices.EqualFunc(", "len(old.Extensions) == 0 && !slices.EqualFunc("},
	{"signed by anybody", renewalFile, "renewed.Signature) != nil", "renewed.Signature) == nil && days == 0"},
	{"of a node that left", renewalFile, "row.Status != tables.NodeTrusted", "row.Status == tables.NodePending"},
}

// TestMutations proves that the tests find these bugs.
func TestMutations(t *testing.T) {
	mutant.Gate(t, mutations, "-test.failfast", "-test.skip", "TestMutations")
}
