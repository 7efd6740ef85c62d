package lint

import (
	"strings"
	"testing"
)

// mayChooseValidity are the files and folders that give a certificate its start themselves.
var mayChooseValidity = []string{
	"tests", "node/tools",
	"governance/certs/validity.go",
	"governance/nodeactions.go",           // dates that members voted
	"governance/history/certauthority.go", // checks dates, and issues nothing
	"node/serve/auth/policy/orgcert.go",   // the same
}

func TestOneFunctionSetsTheValidityOfCertificates(t *testing.T) {
	for name, text := range repositoryFiles(t, "*.go") {
		if inAny(name, mayChooseValidity) || strings.HasSuffix(name, "_test.go") {
			continue
		}
		if strings.Contains(text, "keys.ValidForDays") || strings.Contains(text, "keys.Validity{Not") {
			t.Errorf("%s: use certs.NewValidity, which allows for slow clocks", name)
		}
	}
}
