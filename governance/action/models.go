package action

import (
	"fmt"
	"regexp"
	"strings"

	"concordat/ledger/base/escape"
)

// modelName is the field that both actions about models have.
var modelName = Field{
	Name: "name", Kind: Name, Required: true, Example: "loan-risk", About: "the model's name",
}

// validName matches the values of a Name. They stand in paths as they are.
var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

const (
	maxModelSize = 1<<31 - 1
	maxModelText = 4096
)

func checkModel(v Args) (field, why string) {
	for _, name := range []string{"licence", "token_issuer", "token_audience"} {
		if s, given := v[name].(string); given && (s == "" || len(s) > maxModelText) {
			return name, fmt.Sprintf("want a text of 1 to %d bytes", maxModelText)
		}
	}
	switch issuer, audience := v["token_issuer"] != nil, v["token_audience"] != nil; {
	case issuer && !audience:
		return "token_audience", "it is missing: without it, every token of the issuer would do"
	case audience && !issuer:
		return "token_issuer", "it is missing: name who issues the tokens for that audience"
	}
	return "", ""
}

func describeSetModel(v Args) string {
	s := fmt.Sprintf("Lets the service run the file with the SHA-256 %s (%s bytes) as model %s, under the licence %s. %s",
		escape.Truncate(v.clippedText("digest"), idDigits),
		escape.Truncate(v.clippedJSON("size"), maxTitleBytes),
		escape.Truncate(v.clippedText("name"), idDigits), v.clippedJSON("licence"),
		describeModelCallers(v))
	if v["executor"] == "concordat-onnx/1" {
		s += " It is run by the older executor concordat-onnx/1, which answers some models wrongly."
	}
	if v["record"] == "tensors" {
		s += " The inputs and outputs of all calls are kept, encrypted."
	}
	if v["auditors"] != nil {
		s += " Its auditors are " + formatIDList(v, "auditors") + "."
	}
	if v["owner"] != nil {
		s += " User " + shortID(normalizeIfID(v.clippedText("owner"))) + " may upload it, too."
	}
	if v["standby"] == true {
		return s + " It answers only calls that name this version."
	}
	return s + " Once it is uploaded, it answers in place of versions that were voted in before it."
}

// describeModelCallers returns the sentence about who may call a model.
func describeModelCallers(v Args) string {
	var list []string
	if v["anyone"] == true {
		list = append(list, "anybody, without credentials")
	}
	for _, group := range []string{"users", "members"} {
		if v["all_"+group] == true {
			list = append(list, "all "+group)
		} else if v[group] != nil {
			list = append(list, "the "+group+" "+formatIDList(v, group))
		}
	}
	if v["token_issuer"] != nil {
		list = append(list, "bearers of tokens of "+
			escape.Truncate(v.clippedText("token_issuer"), 2*maxTitleBytes)+
			" for "+escape.Truncate(v.clippedText("token_audience"), 2*maxTitleBytes))
	}
	if v["app"] == true {
		list = append(list, "the application")
	}
	if len(list) == 0 {
		return "No one may call it."
	}
	return "It may be called by " + strings.Join(list, "; ") + "."
}

// formatIDList returns a list of ids in their short form.
func formatIDList(v Args, name string) string {
	const most = 8
	all, _ := v[name].([]any)
	var list []string
	for _, id := range all[:min(len(all), most)] {
		text, _ := id.(string)
		list = append(list, shortID(normalizeIfID(text)))
	}
	if len(all) > most {
		list = append(list, fmt.Sprintf("and %d more", len(all)-most))
	}
	return strings.Join(list, ", ")
}

func describeRemoveModel(v Args) string {
	what := "all versions"
	if v["digest"] != nil {
		what = "the version " + v.clippedText("digest")
	}
	return "Removes " + what + " of model " + v.clippedText("name") + "."
}
