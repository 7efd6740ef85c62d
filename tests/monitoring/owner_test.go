package monitoring

import (
	"strings"
	"testing"

	engine "github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/template"
)

func TestAnAlertAboutANodeNamesItsOrganisation(t *testing.T) {
	series := database{
		"concordat_node_owner/owner/bob/host/h":   {{"ledger", 1, 1}},
		"concordat_node_owner/owner/carol/host/h": {{"other", 1, 1}},
	}
	expand := func(text, instance, peer string) string {
		labels := map[string]string{"job": "ledger", "instance": instance, "peer": peer}
		data := template.AlertTemplateData(labels, nil, "", engine.Sample{})
		out, err := template.NewTemplateExpander(t.Context(), "{{$labels := .Labels}}"+text,
			"description", data, 0, series.query, nil, nil).Expand()
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	checked := 0
	for _, rule := range readRules(t) {
		summary, description := rule.Annotations["summary"], rule.Annotations["description"]
		namesNode := strings.Contains(summary, ".instance") || strings.Contains(summary, ".peer")
		if !namesNode || strings.HasPrefix(rule.Alert, "ConcordatFollower") {
			continue
		}
		checked++
		got := expand(description, "a", "h")
		if !strings.Contains(got, "bob's node") || strings.Contains(got, "carol") {
			t.Errorf("%s says %q", rule.Alert, got)
		}
		if got := expand(description, "b", "g"); got != "" {
			t.Errorf("%s says %q of a node without a record", rule.Alert, got)
		}
	}
	if checked == 0 {
		t.Error("no alert is about a node")
	}
}
