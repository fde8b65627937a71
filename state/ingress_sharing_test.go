package state

import (
	"fmt"
	"strings"
	"testing"
)

func TestJobsShareTheRoutesOfTheirService(t *testing.T) {
	h := newTestStore(t).raise()
	for i, id := range []string{"one", "two"} {
		h.node(id)
		j := h.job(shopJob(id, "v1", hostBlock("da", "a"), tcpBlock("db")))
		h.reportCheck(h.place(j, 0, id, 20001+10*i, 20002+10*i), 1, TaskRunning, "")
	}
	h.wantReached("a[20001 20011] tcp[20002 20012]")

	h.must(StopJob{Namespace: "default", JobID: "one"})
	for a := range h.snap().AllocsByJob("default", "one") {
		h.reportCheck(a, 2, TaskDead, "")
	}
	h.wantReached("a[20011] tcp[20012]")
}

func TestRoutesThatCannotBeShared(t *testing.T) {
	job := func(id string) *Job { return shopJob(id, "v1", hostBlock("da", "a"), tcpBlock("db")) }
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 4})
	h.job(job("one"))
	h.mustFail(RegisterJob{Job: job("two")}, ErrConflict)

	h.raise()
	for want, change := range map[string]func(*Job){
		"or stop that job":       func(j *Job) { group(j).Services[1].Name = "other" },
		"set listen = 80":        func(j *Job) { group(j).Services[1].Listen = 81 },
		"the same ingress block": func(j *Job) { group(j).Services[0].Ingress.Redirect = true },
		"in another namespace":   func(j *Job) { j.Namespace = "other" },
	} {
		j := job("two")
		change(j)
		if got := fmt.Sprint(h.try(RegisterJob{Job: j})); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}

	for i := range maxSharingJobs - 1 {
		h.job(job(fmt.Sprint("j", i)))
	}
	h.mustFail(RegisterJob{Job: job("two")}, ErrConflict)
	h.job(job("one"))
}

func TestSharedPortStaysOpenWhileItsServiceIsRenamed(t *testing.T) {
	h := newTestStore(t).raise()
	var rename ApplyJobs
	for id, command := range map[string]string{"same": "v1", "changed": "v2"} {
		h.node(id)
		j := h.job(shopJob(id, "v1", tcpBlock("db")))
		h.reportCheck(h.place(j, 0, id, 20001, 20002), 1, TaskRunning, "")

		next := shopJob(id, command, tcpBlock("db"))
		group(next).Services[0].Name = "store"
		rename.Jobs = append(rename.Jobs, AppliedJob{Job: next, JobModifyIndex: j.JobModifyIndex})
	}
	h.must(rename)

	v, _ := h.snap().NetService(h.snap().ServiceName("default", "store"), nil)
	if len(v.TCP) != 1 || len(v.Endpoints) != 1 {
		t.Errorf("got ports %v and endpoints %v, want one of each", v.TCP, v.Endpoints)
	}
}
