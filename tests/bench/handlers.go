package main

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/node/tools/develop/load"
	"concordat/tests/bench/hardware"
)

// handlerNames are the modules in js/handlers.
var handlerNames = []string{"json", "zod", "sort", "regex", "decimal", "bigint", "sha", "proto"}

func handlerRowName(name string) string {
	return "handlers: " + name + " ÷ " + baseVersion
}

// measureHandlers compares the real handlers with the same on a node of buildBase.
func (r sectionRun) measureHandlers() (list []*costRatio, err error) {
	names := slices.DeleteFunc(slices.Clone(handlerNames), func(name string) bool {
		return !r.selects(handlerRowName(name))
	})
	if len(names) == 0 {
		return nil, nil
	}
	base, err := r.buildBase()
	if err != nil {
		return nil, err
	}
	app, err := bundleHandlers()
	if err != nil {
		return nil, err
	}
	pair, err := scenario{options: serviceOptions{nodes: 1, app: app}}.startPair([2]string{base})
	if err != nil {
		return nil, err
	}
	defer pair.stop()
	for _, name := range names {
		g := newCostRatio(handlerRowName(name))
		r.compareHandler(g, pair, handlerRequest(name))
		list = append(list, g)
	}
	if len(list) == len(handlerNames) {
		mean := newCostRatio(handlerRowName("geometric mean"))
		mean.recordMean(list)
		list = append(list, mean)
	}
	return list, nil
}

func handlerRequest(name string) []byte {
	return postRequest("/app/"+name, ordersBody(), "application/json")
}

// compareHandler measures one request on both services. Each response of each must be the same.
func (r sectionRun) compareHandler(g *costRatio, pair servicePair, request []byte) {
	first, err := pair[0].nodes[0].requestOnce(request)
	if g.err = err; err != nil {
		return
	}
	var measure [2]measureFunc
	for i, s := range pair {
		c, err := s.nodes[0].dial()
		if g.err = err; err != nil {
			return
		}
		defer c.Close()
		c.Next = func() []byte { return request }
		c.Check = func(a *load.Response) error { return checkBody(a, first.Body) }
		measure[i] = func(length time.Duration) (float64, error) {
			before := s.totalCPU()
			sample, err := sendLoad(length, c)
			return microsecondsEach(s.totalCPU()-before, len(sample.Times)), checkAccepted(sample,
				err)
		}
		if _, g.err = measure[i](r.length); g.err != nil { // loads the module
			return
		}
	}
	r.takeTurns(g, measure, 4, 2*r.length) // a request takes up to 50 ms
}

func checkBody(a *load.Response, want []byte) error {
	if bytes.Equal(a.Body, want) {
		return nil
	}
	same := 0
	for same < min(len(a.Body), len(want)) && a.Body[same] == want[same] {
		same++
	}
	return fmt.Errorf("from byte %d on the response is %.100q, and should be %.100q", same,
		a.Body[same:], want[same:])
}

// recordMean records the geometric means of the medians of other ratios.
func (g *costRatio) recordMean(parts []*costRatio) {
	if i := slices.IndexFunc(parts, func(p *costRatio) bool { return p.err != nil }); i >= 0 {
		g.err = fmt.Errorf("%s failed", parts[i].name)
		return
	}
	mean := func(rounds func(*costRatio) []float64) []float64 {
		var sum float64
		for _, p := range parts {
			sum += math.Log(hardware.Median(rounds(p)))
		}
		return []float64{math.Exp(sum / float64(len(parts)))}
	}
	g.ratios = mean(func(p *costRatio) []float64 { return p.ratios })
	for i := range g.cost {
		g.cost[i] = mean(func(p *costRatio) []float64 { return p.cost[i] })
	}
}

// bundleHandlers installs the libraries and bundles each handler with them. It returns what writes
// the application. It works on a copy, since Go's tools would look into node_modules.
func bundleHandlers() (app func(dir string, version int) error, err error) {
	work, err := os.MkdirTemp("", "concordat-handlers-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(work)
	if err := os.CopyFS(work, os.DirFS(scriptsDir)); err != nil {
		return nil, err
	}
	for _, args := range [][]string{
		{"npm", "ci", "--include=dev", "--prefer-offline", "--ignore-scripts", "--no-audit"},
		{"node_modules/.bin/esbuild", "handlers/*.js", "--bundle", "--format=esm", "--outdir=dist"},
	} {
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir = work
		if out, err := cmd.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("bundling the handlers: %s: %w: %s", args[0], err, out)
		}
	}
	list, sources := appEndpoints{}, map[string]string{}
	for _, name := range handlerNames {
		module := name + ".js"
		source, err := os.ReadFile(filepath.Join(work, "dist", module))
		if err != nil {
			return nil, err
		}
		sources[module] = string(source)
		list["/"+name] = map[string]map[string]any{"post": scriptEndpoint(module, "run", "readonly")}
	}
	return func(dir string, _ int) error { return writeApp(dir, list, sources) }, nil
}

// ordersBody returns 165 orders as JSON, 48 KB.
func ordersBody() string {
	var orders []string
	for i := range 165 {
		var lines []string
		for n := 1; n <= 3; n++ {
			lines = append(lines, fmt.Sprintf(`{"sku":"SKU-%d","qty":%d,"price":%g}`, i*31+n, n,
				float64(i*137+n*25)/100))
		}
		at := time.Unix(1_700_000_000, 0).UTC().AddDate(0, 0, i).Format("2006-01-02T15:04:05.000Z")
		orders = append(orders, fmt.Sprintf(
			`{"id":"order-%d","email":"user.%[1]d@example.org","at":%q,"status":%q,`+
				`"note":"Please leave the parcel at the back door, number %[1]d","lines":[%[4]s]}`,
			i, at, []string{"new", "paid", "sent"}[i%3], strings.Join(lines, ",")))
	}
	return `{"orders":[` + strings.Join(orders, ",") + "]}"
}
