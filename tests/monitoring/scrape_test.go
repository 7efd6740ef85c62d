package monitoring

import (
	"bytes"
	"cmp"
	"regexp"
	"slices"
	"testing"

	"go.yaml.in/yaml/v3"
)

// The page's blocks of YAML make one file. Its second job must scrape the address at which the
// page's command serves the follower's metrics, or no alert for a fork can fire.
func TestTheManualsJobsScrapeTheNodesAndTheFollower(t *testing.T) {
	page := read(t, "MONITOR.md")
	var text []byte
	for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllSubmatch(page, -1) {
		text = append(text, block[1]...)
	}
	var config struct {
		Jobs []struct {
			Scheme string
			Path   string                       `yaml:"metrics_path"`
			Static []struct{ Targets []string } `yaml:"static_configs"`
		} `yaml:"scrape_configs"`
	}
	if err := yaml.Unmarshal(text, &config); err != nil {
		t.Fatal(err)
	}
	var urls []string
	for _, job := range config.Jobs {
		for _, static := range job.Static {
			for _, target := range static.Targets { // with Prometheus' defaults
				urls = append(urls, cmp.Or(job.Scheme, "http")+"://"+target+cmp.Or(job.Path, "/metrics"))
			}
		}
	}
	want := []string{
		"https://10.0.0.1:8000/node/metrics", "https://10.0.0.2:8000/node/metrics",
		"https://10.0.0.3:8000/node/metrics", "http://127.0.0.1:8500/metrics",
	}
	if !slices.Equal(urls, want) {
		t.Fatalf("the jobs scrape %q, and not %q", urls, want)
	}
	if follower := urls[len(urls)-1]; !bytes.Contains(page, []byte("\ncurl -s "+follower+" ")) {
		t.Errorf("no example of the page fetches %s", follower)
	}
}
