package jobfile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// CheckHost returns the Host header for the HTTP check of a service with the given host names, or "" if it has none.
// Applications such as Django reject the default, which is the container's address.
func CheckHost(hosts []string) string {
	for _, host := range hosts {
		if !strings.HasPrefix(host, "*") {
			return host
		}
	}
	if len(hosts) == 0 {
		return ""
	}
	return "www" + strings.TrimPrefix(hosts[0], "*")
}

// checkHosts returns the Host header of a service's check before and after the change. The header changes only with the
// path or the host names, and only if the service is generated and no user has chosen another.
func (e *editor) checkHosts(s *state.Service) (old, next string) {
	var check state.ServiceCheck
	if len(s.Checks) > 0 {
		check = s.Checks[0]
	}
	for name, values := range check.Header {
		if strings.EqualFold(name, "Host") {
			old = strings.Join(values, ",")
		}
	}

	hosts := cmp.Or(s.Ingress, &state.Ingress{}).Hosts
	was, is := CheckHost(hosts), CheckHost(append(without(hosts, e.RemoveHosts), e.Hosts...))
	path := *cmp.Or(e.CheckPath, &check.Path)

	checked, generated := e.task.Meta[checkedMeta]
	isNew := s.Name == ""
	recorded := old == was || strings.HasSuffix(checked, " "+old) // the host names may have changed without the header
	chosen := old != "" && (!recorded || !slices.Equal(check.Header["Host"], []string{old}))
	switch {
	case !generated && !isNew, chosen, len(s.Checks) > 1, path == check.Path && is == cmp.Or(old, was):
		return old, old
	case path == "":
		return old, ""
	}
	return old, is
}

func (e *editor) editCheckHost(service block, s *state.Service) {
	old, host := e.checkHosts(s)
	if host == old {
		return
	}

	check := service.existing("check")
	if check.has("header") { // a user has written it as a map
		return
	}
	header := check.ensure("header")
	if host != "" {
		header.set("Host", quoteList([]string{host}))
		return
	}

	header.unset("Host")
	if len(header.Body().Attributes()) == 0 {
		check.remove(header)
	}
}

// isRecordedHost reports whether `drover deploy` has chosen a check's Host header in e.group.
func (e *editor) isRecordedHost(host string) bool {
	return slices.ContainsFunc(e.group.Tasks, func(t state.Task) bool {
		return strings.HasSuffix(t.Meta[checkedMeta], " "+host)
	})
}

// moveCheckHosts replaces the outdated Host headers of e.group's checks with a host name of their service. Without one,
// the header stays, because the application may reject the default.
func (e *editor) moveCheckHosts(isOutdated func(host string) bool) {
	for _, s := range e.services() {
		next := CheckHost(servedHosts(s.Service))
		for i, check := range s.Checks {
			for name, values := range check.Header {
				isHost := strings.EqualFold(name, "Host") && len(values) == 1
				if !isHost || next == "" || values[0] == next || !isOutdated(values[0]) {
					continue
				}

				check.Header[name] = []string{next}
				writeCheckHeader(s, i, name)
				e.moveRecordedHost(values[0], next)
			}
		}
	}
}

// writeCheckHeader writes a header of a service's check i to the file.
func writeCheckHeader(s writtenService, i int, name string) {
	checks, header := s.block().all("check"), s.Checks[i].Header
	switch {
	case len(checks) != len(s.Checks):
		s.block().fail("check")
	case checks[i].has("header"): // a user has written it as a map
		var items strings.Builder
		for _, key := range slices.Sorted(maps.Keys(header)) {
			fmt.Fprintf(&items, "%s = %s\n", quote(key), quoteList(header[key]))
		}
		checks[i].set("header", "{\n"+items.String()+"}")
	default:
		checks[i].existing("header").set(name, quoteList(header[name]))
	}
}

// moveRecordedHost updates checkedMeta, so that the old allocations serve until new ones pass the changed check.
func (e *editor) moveRecordedHost(old, next string) {
	for _, t := range e.group.Tasks {
		if checked, found := strings.CutSuffix(t.Meta[checkedMeta], " "+old); found {
			t.Meta[checkedMeta] = checked + " " + next
			e.groupBlock.existing("task", t.Name).existing("meta").set(checkedMeta, quote(t.Meta[checkedMeta]))
		}
	}
}
