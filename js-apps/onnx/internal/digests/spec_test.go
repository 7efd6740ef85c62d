package digests

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/js-apps/onnx/internal/ml"
	"concordat/js-apps/onnx/internal/neural"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/internal/standard"
	"concordat/js-apps/onnx/internal/text"
)

func readRepoFile(t *testing.T, name string) string {
	content, err := os.ReadFile("../../../../" + name)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(strings.Fields(string(content)), " ")
}

func TestTheSpecificationListsAllOperators(t *testing.T) {
	spec := readRepoFile(t, "docs/spec/onnx.md")
	for _, list := range [][]op.Operator{
		neural.Operators, standard.Operators, ml.Operators, text.Operators,
	} {
		var names []string
		for _, o := range list {
			names = append(names, o.Name)
		}
		slices.Sort(names)
		if want := ": " + strings.Join(names, ", ") + "."; !strings.Contains(spec, want) {
			t.Errorf("it lacks %q", want)
		}
	}
}

func TestTheSpecificationHasTheCoefficients(t *testing.T) {
	spec := readRepoFile(t, "docs/spec/onnx.md")
	lists := regexp.MustCompile(`var (\w+) = \S+{ (.*?), }`).
		FindAllStringSubmatch(readRepoFile(t, "js-apps/onnx/internal/kernel/fitted.go"), -1)
	if len(lists) != 5 {
		t.Errorf("%d lists of coefficients were found", len(lists))
	}
	for _, list := range lists {
		if want := "| `" + list[1] + "` | " + list[2] + " |"; !strings.Contains(spec, want) {
			t.Errorf("it lacks %q", want)
		}
	}
}
