package action_test

import (
	"testing"

	"concordat/governance/action"
)

func TestParseProposalReadsAsJavaScriptDoes(t *testing.T) {
	for _, c := range []struct {
		text    string
		hasList bool
		want    string // name and arguments of each action; ? stands for no name
	}{
		{`{"actions":[{"name":"a","args":{"x":1}},{"name":"b"}]}`, true, `a{"x":1};bnull;`},
		{`{"actions":[{"name":"a"}],"actions":[{"name":"b"}]}`, true, `bnull;`},
		{`{"actions":[{"name":"a"}],"Actions":[{"name":"b"}]}`, true, `anull;`},
		{`{"actions":[{"name":"a","name":"b","NAME":"c"}]}`, true, `bnull;`},
		{`{"actions":[{"name":"a","args":{"x":1},"args":{"y":2},"Args":3}]}`, true, `a{"y":2};`},
		{`{"\u0061ctions":[{"name":1},7]}`, true, `?null;?null;`},
		{`{"actions":[]}`, true, ``},
		{`{"actions":{"name":"a"}}`, false, ``},
		{`{"ACTIONS":[{"name":"a"}]}`, false, ``},
		{`[]`, false, ``},
	} {
		p, err := action.ParseProposal([]byte(c.text))
		got := ""
		for _, a := range p.Actions {
			name, named := a.Name()
			if !named {
				name = "?"
			}
			got += name + string(a.Args().Append(nil)) + ";"
		}
		if err != nil || p.HasActionList != c.hasList || got != c.want {
			t.Errorf("%s: %s, list %t, %v; want %s, list %t", c.text, got, p.HasActionList, err,
				c.want, c.hasList)
		}
	}
}

func TestParseProposalRefusesTrailingText(t *testing.T) {
	p, err := action.ParseProposal([]byte(`{"actions":[{"name":"a"}]} x`))
	if err == nil || p.HasActionList || len(p.Actions) > 0 {
		t.Errorf("%+v, %v", p, err)
	}
}
