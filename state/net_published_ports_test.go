package state

import (
	"slices"
	"testing"
)

func publishingJob(id string, port int, hostNetwork string) *Job {
	j := dockerDNSJob(id, 1)
	group(j).Services[0].Meta = map[string]string{MetaNetworkPrefix + id + "_default": "db"}
	group(j).Networks[0].DynamicPorts[0].HostNetwork = "default"
	group(j).Networks[0].ReservedPorts = []Port{{Label: "static", Value: port, HostNetwork: hostNetwork}}
	return j
}

func TestOnlyNewProjectsPublishOnAllAddresses(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: h.snap().LeadTerm(), Level: 7})
	h.job(publishingJob("old", 8080, ""))
	h.raise()

	jobFile := publishingJob("file", 8084, "")
	group(jobFile).Services[0].Meta = nil

	for _, step := range []struct {
		name string
		job  *Job
		want bool
	}{
		{"an unchanged job", publishingJob("old", 8080, ""), false},
		{"an edit", publishingJob("old", 8081, ""), false},
		{"an address", publishingJob("old", 8081, "loopback"), false},
		{"a revert", publishingJob("old", 8080, ""), false},
		{"a job file", jobFile, false},
		{"a new project", publishingJob("new", 8082, ""), true},
		{"its next version", publishingJob("new", 8083, ""), true},
	} {
		step.job.PortsOnAllAddresses = !step.want // a request cannot set it
		if got := h.job(step.job).AllAddressPorts(group(step.job).Name); got["static"] != step.want || len(got) > 1 {
			t.Errorf("%s: got %v, want the static port: %t", step.name, got, step.want)
		}
	}

	h.must(StopJob{Namespace: NamespaceDefault, JobID: "old", Purge: true})
	if !h.job(publishingJob("old", 8080, "")).PortsOnAllAddresses {
		t.Error("a purged job keeps the main address")
	}
}

func TestNodeIsVacantUntilTheReplacementOrTheStop(t *testing.T) {
	h := storeWithPods(t)
	j := h.job(publishingJob("web", 8080, ""))
	expect := func(when string, vacant ...int) {
		t.Helper()
		got := h.snap().NetIsolation().StaticPorts
		if len(got) != 1 || !slices.Equal(got[0].Ports, []int{8080}) || !slices.Equal(got[0].Vacant, vacant) {
			t.Errorf("%s: got %+v, want the vacant nodes %v", when, got, vacant)
		}
	}

	a := h.place(j, 0, "n1", 20009)
	expect("while it runs")
	h.planStop(a)
	h.report(a, 1, ClientComplete)
	expect("between two allocations", h.snap().Node("n1").Number)
	h.place(j, 0, "n1", 20010)
	expect("after the replacement")

	h.must(StopJob{Namespace: NamespaceDefault, JobID: "web"})
	if got := h.snap().NetIsolation().StaticPorts; len(got) > 0 {
		t.Errorf("a stopped job has %+v", got)
	}
}
