package preview

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/js-apps/jobs"
	"concordat/ledger/base/escape"
)

// JobsStranded is the code of the warning that scheduled jobs would lose their endpoint.
const JobsStranded = "JobsStranded"

// maxCheckedJobs bounds the work of a preview. Beyond it, every lost endpoint may have jobs.
const maxCheckedJobs = 20_000

// takesJobs reports whether jobs can call the endpoint of a row.
func takesJobs(row []byte, _ bool) bool {
	var e struct {
		Mode     string `json:"mode"`
		Policies []any  `json:"authn_policies"`
	}
	return json.Unmarshal(row, &e) == nil && (e.Mode == "" || e.Mode == "readwrite") &&
		slices.Contains(e.Policies, any(jobs.Policy))
}

// lostJobRoutes returns the templates that take jobs only in the first state.
func (c *stateComparison) lostJobRoutes() (routes []string) {
	kept := map[string]bool{}
	for _, key := range c.writtenKeys(tables.EndpointsTable) {
		kept[normalizeRoute(key)] = takesJobs(c.rowAfter(tables.EndpointsTable, key))
	}
	for _, key := range sortedKeys(c.changes[tables.EndpointsTable]) {
		route, isPost := strings.CutPrefix(key, "POST ")
		if isPost && takesJobs(c.rowBefore(tables.EndpointsTable, key)) &&
			!kept[normalizeRoute(key)] {
			routes = append(routes, route)
		}
	}
	return routes
}

// listJobPaths returns the paths of the jobs that would outlast their endpoints. The next job of a
// recurring endpoint ends with it.
func (c *stateComparison) listJobPaths() (paths []string, isWhole bool) {
	recurring := jobs.Occurrences(c.tx)
	_ = jobs.List(c.tx, jobs.Query{}, func(j jobs.Job) bool { // only a cursor can be wrong
		if j.Failures > 0 || recurring[j.Path].ID != j.ID() {
			path, _, _ := strings.Cut(j.Path, "?")
			paths = append(paths, path)
		}
		return len(paths) <= maxCheckedJobs
	})
	return paths, len(paths) <= maxCheckedJobs
}

// checkJobs warns if jobs wait for an endpoint that would take none. Their paths are private, and a
// preview is not. So it names only today's templates, and compares the paths with no proposed one:
// a proposer could find them out by that.
func (c *stateComparison) checkJobs() {
	lost := c.lostJobRoutes()
	if len(lost) == 0 {
		return
	}
	var paths []string
	isWhole := false
	if !c.paddingBefore().IsSet() { // otherwise it is a secret whether a job waits
		paths, isWhole = c.listJobPaths()
	}
	for _, route := range lost {
		// As in the router, the rest of a template is a regular expression.
		pattern, err := regexp.Compile("^(?:" + pathParameter.ReplaceAllString(route, "[^/]+") + ")$")
		verb := "wait"
		if !slices.Contains(paths, route) &&
			(err != nil || !slices.ContainsFunc(paths, pattern.MatchString)) {
			if isWhole {
				continue
			}
			verb = "may wait"
		}
		c.warn(JobsStranded, "Scheduled jobs %s for POST %s, which would no longer accept jobs, so they would fail again and again. Keep that endpoint until they have run, or have the app cancel them.",
			verb, escape.Line(action.Clip(route)))
	}
}
