package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func siteJob(middlewares ...string) *state.Job {
	job := testJob("shop", 1)
	job.TaskGroups[0].Networks = []state.Network{{Mode: "host", DynamicPorts: []state.Port{{Label: "http"}}}}
	job.TaskGroups[0].Services = []state.Service{{Name: "web", Provider: "nomad", PortLabel: "http",
		Ingress: &state.Ingress{Hosts: []string{"a.example"}, Middlewares: middlewares}}}
	return job
}

func TestOldClientCannotDropMiddlewares(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		h.must(state.RegisterJob{Job: siteJob("staff")})
		c := h.client("c1")
		stored, _, err := c.Job(t.Context(), "shop", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}

		req := &api.JobRegisterRequest{Job: siteJob(), EnforceIndex: true, JobModifyIndex: stored.JobModifyIndex}
		if _, err := c.RegisterJob(t.Context(), req, api.WriteOptions{}); !strings.Contains(fmt.Sprint(err), "remove") {
			t.Errorf("without a job file, got %v", err)
		}

		printed := &state.Submission{Source: `{"ID": "shop", "CreateIndex": 7}`, Format: state.FormatJSON}
		_, err = c.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: siteJob(), Submission: printed},
			api.WriteOptions{})
		if !strings.Contains(fmt.Sprint(err), "remove") {
			t.Errorf("with a printed job, got %v", err)
		}
		jobs := []api.ApplyJob{{Job: siteJob(), Submission: printed}}
		_, err = c.ApplyJobs(t.Context(), &api.ApplyRequest{Jobs: jobs}, api.WriteOptions{})
		if !strings.Contains(fmt.Sprint(err), "remove") {
			t.Errorf("with an applied printed job, got %v", err)
		}

		req.Submission = &state.Submission{Source: `job "shop" {}`, Format: state.FormatHCL}
		if _, err := c.RegisterJob(t.Context(), req, api.WriteOptions{}); err != nil {
			t.Errorf("with a job file, got %v", err)
		}
	})
}

func TestOldClientCannotDropReleaseSettings(t *testing.T) {
	for name, set := range map[string]func(*state.TaskGroup){
		"a schedule":                func(g *state.TaskGroup) { g.Schedule = &state.GroupSchedule{Cron: "0 3 * * *"} },
		"update.snapshot":           func(g *state.TaskGroup) { g.Update.Snapshot = &[]string{"data"} },
		"update.newer_images":       func(g *state.TaskGroup) { g.Update.NewerImages = state.NewerImagesIgnore },
		"update.fall_back_together": func(g *state.TaskGroup) { g.Update.FallBackTogether = true },
	} {
		t.Run(name, func(t *testing.T) {
			c := statetest.New(t, func(c *statetest.Cluster) { set(&c.Job.TaskGroups[0]) })
			snap, stored := c.Snapshot(), c.Job

			copied := &registerEnvelope{EnforceIndex: true}
			dropped := &state.Job{Namespace: stored.Namespace, ID: stored.ID, TaskGroups: []state.TaskGroup{{}}}
			if err := checkKeepsNewSettings(snap, dropped, copied); !strings.Contains(fmt.Sprint(err), name) {
				t.Errorf("without the setting, got %v", err)
			}
			if err := checkKeepsNewSettings(snap, stored, copied); err != nil {
				t.Errorf("with the setting, got %v", err)
			}
		})
	}
}

func TestIngressTestNamesTheStoppedJob(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		h.must(state.RegisterJob{Job: siteJob()})
		h.must(state.StopJob{Namespace: "default", JobID: "shop"})

		question := api.IngressQuestion{URL: "a.example"}
		out, _, err := h.client("s1").TestIngress(t.Context(), question, api.QueryOptions{})
		if err != nil || !strings.Contains(out.Why, "job shop in namespace default is stopped") {
			t.Errorf("got %+v, %v", out, err)
		}
	})
}
