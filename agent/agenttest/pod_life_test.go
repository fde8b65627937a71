package agenttest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/kubernetes"
	"github.com/drover-io/drover/state"
)

// migratingWorkload takes a kind, fields of its spec, and the tag of its images.
const migratingWorkload = `{apiVersion: apps/v1, kind: %s, metadata: {name: shop}, spec: {%s template: {spec: {
  initContainers: [{name: init, image: init%[3]d}], containers: [{name: web, image: web%[3]d}]}}}}`

// seedJob takes a value of its ConfigMap, and fields of its spec.
const seedJob = `{apiVersion: v1, kind: ConfigMap, metadata: {name: c}, data: {A: %s}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: shop}, spec: {%s template: {spec: {
  restartPolicy: Never, containers: [{name: seed, image: seed, envFrom: [{configMapRef: {name: c}}]}]}}}}`

// applyWorkload is like apply for a Kubernetes workload. Without podBlock, it is stored as before level 6.
func (p *composeProject) applyWorkload(podBlock bool, manifest string, args ...any) {
	p.t.Helper()
	p.succeed(nil, p.Run(p.via, p.convertWorkload(podBlock, manifest, args...)))
	time.Sleep(20 * time.Second)
}

func (p *composeProject) convertWorkload(podBlock bool, manifest string, args ...any) (job *state.Job) {
	p.t.Helper()
	parse := func(j kubernetes.Job) (_ *state.Job, err error) {
		if job, err = jobspecs.SubmissionParser(nil)(&state.Submission{Source: string(j.HCL)}); err != nil {
			return nil, err
		}

		g := &job.TaskGroups[0]
		g.Networks = nil
		for i, task := range g.Tasks {
			g.Tasks[i].Driver, g.Tasks[i].Config = "fake", map[string]any{"stdout": task.Config["image"]}
		}
		return job, nil
	}

	source := kubernetes.Source{Name: "shop.yaml", Text: fmt.Appendf(nil, manifest, args...)}
	p.succeed(kubernetes.Convert(kubernetes.Input{Files: []kubernetes.Source{source}, Parse: parse}))
	if !podBlock {
		job.TaskGroups[0].Pod = nil
	}
	if len(p.Nodes) > 1 {
		job.Constraints = []state.Constraint{{LTarget: "${node.unique.id}", Operand: "!=", RTarget: p.via.ID()}}
	}
	return job
}

func (p *composeProject) wantAllocs(count int, running string) {
	p.t.Helper()
	all, err := p.Allocs(p.via, "shop")
	if err != nil || len(all) != count || p.running() != running {
		p.t.Fatalf("%d allocations run %q, want %d and %q: %v", len(all), p.running(), count, running, err)
	}
}

func runWithProject(t *testing.T, name string, f func(p *composeProject)) {
	t.Run(name, func(t *testing.T) { withProject(t, 0, f) })
}

func TestPodRolloutContinuesPastItsDeadline(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	const spec = "replicas: 2, progressDeadlineSeconds: 100, strategy: {rollingUpdate: {maxSurge: 0}},"
	withProject(t, 0, func(p *composeProject) {
		p.applyWorkload(true, migratingWorkload, "Deployment", spec, 1)
		p.exit("init1", 0)
		p.exit("init1", 0)

		p.applyWorkload(true, migratingWorkload, "Deployment", spec, 2)
		time.Sleep(2 * time.Minute)
		p.want("init2 web1", state.RolloutFailed, false)

		p.exit("init2", 0)
		p.want("init2 web2", state.RolloutFailed, false)
		p.exit("init2", 0)
		p.want("web2 web2", state.RolloutSuccessful, true)
		p.wantAllocs(4, "web2 web2")
	})
}

func TestPodRolloutWithoutADeadline(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	for _, kind := range []string{"StatefulSet", "DaemonSet"} {
		runWithProject(t, kind, func(p *composeProject) {
			p.applyWorkload(false, migratingWorkload, kind, "", 1)
			p.exit("init1", 0)
			p.applyWorkload(true, migratingWorkload, kind, "", 1)

			p.applyWorkload(true, migratingWorkload, kind, "", 2)
			time.Sleep(12 * time.Minute)
			p.want("init2", state.RolloutRunning, false)

			p.applyWorkload(true, migratingWorkload, kind, "", 3)
			time.Sleep(6 * time.Minute)
			p.exit("init3", 0)
			p.want("web3", state.RolloutSuccessful, true)
			p.wantAllocs(3, "web3")
		})
	}
}

func TestPodOfAJobRunsOnce(t *testing.T) {
	for code := range 2 {
		runWithProject(t, fmt.Sprint("exit code ", code), func(p *composeProject) {
			p.applyWorkload(false, seedJob, "a", "backoffLimit: 0,")
			p.exit("seed", code)
			p.applyWorkload(true, seedJob, "a", "backoffLimit: 0,")

			for _, spec := range []string{"backoffLimit: 3,", "suspend: true,", ""} {
				p.applyWorkload(true, seedJob, "b", spec)
				p.succeed(p.via.API.CollectGarbage(p.t.Context()))
				p.wantAllocs(1, "")
			}

			p.succeed(p.via.API.RunJobAgain(p.t.Context(), "shop", api.WriteOptions{}))
			time.Sleep(5 * time.Second)
			p.applyWorkload(true, seedJob, "c", "ttlSecondsAfterFinished: 0,")
			p.exit("seed", 0)
			p.wantAllocs(2, "")

			p.succeed(p.via.API.CollectGarbage(p.t.Context()))
			p.applyWorkload(true, seedJob, "c", "ttlSecondsAfterFinished: 0,")
			p.wantAllocs(1, "seed")
		})
	}
}

// applyStack applies a job as the only one of a stack.
func (p *composeProject) applyStack(job *state.Job) (*api.ApplyResponse, error) {
	req := &api.ApplyRequest{Stack: "shop", Jobs: []api.ApplyJob{{Job: job}}}
	if stack, _, err := p.via.API.Stack(p.t.Context(), "shop", api.QueryOptions{}); err == nil {
		req.StackModifyIndex, req.Jobs[0].JobModifyIndex = stack.ModifyIndex, stack.Jobs[0].JobModifyIndex
	}

	defer time.Sleep(5 * time.Second)
	return p.via.API.ApplyJobs(p.t.Context(), req, api.WriteOptions{})
}

func TestPodOfAnUnknownTemplateIsNotRepeated(t *testing.T) {
	withProject(t, 0, func(p *composeProject) {
		p.succeed(p.applyStack(p.convertWorkload(false, seedJob, "a", "")))
		p.exit("seed", 0)
		if _, err := p.applyStack(p.convertWorkload(true, seedJob, "b", "")); !errors.Is(err, api.ErrConflict) {
			p.t.Fatalf("got %v, want a conflict", err)
		}

		resp, err := p.applyStack(p.convertWorkload(true, seedJob, "a", ""))
		if err != nil || !strings.Contains(fmt.Sprint(resp.Jobs[0].Warnings), "not recorded") {
			p.t.Fatalf("got %+v, %v, want a warning", resp, err)
		}
		p.succeed(p.applyStack(p.convertWorkload(true, seedJob, "b", "")))
		p.wantAllocs(1, "")
	})
}

func TestPodOfAJobIsNotRunByAStackRevert(t *testing.T) {
	withProject(t, 0, func(p *composeProject) {
		for _, image := range []string{"old", "new"} {
			manifest := strings.Replace(seedJob, "image: seed", "image: "+image, 1)
			p.succeed(p.applyStack(p.convertWorkload(true, manifest, "a", "")))
			p.exit(image, 0)
		}

		resp, err := p.via.API.RevertStack(p.t.Context(), "shop", 0, api.WriteOptions{})
		time.Sleep(5 * time.Second)
		p.wantAllocs(2, "")
		if err != nil || len(resp.Jobs) > 0 || !strings.Contains(fmt.Sprint(resp), "drover job revert shop 0") {
			p.t.Errorf("got %+v, %v, want only a warning", resp, err)
		}
	})
}

// An apply ignores the finished Jobs that it lacks, so they miss its policies.
func TestPodOfAJobIsNotRepeatedWithoutANewPolicy(t *testing.T) {
	withProject(t, 0, func(p *composeProject) {
		apply := func(job *state.Job, objects ...state.OriginObject) {
			record := &state.Origin{Labels: map[string]string{"app": "shop"}, Objects: objects}
			req := &api.ApplyRequest{Jobs: []api.ApplyJob{{Job: job}}, Manifests: &api.ManifestSet{
				Objects: objects, Origins: map[string]*state.Origin{"default/" + job.ID: record},
			}}
			if stored, _, err := p.via.API.Job(p.t.Context(), job.ID, api.QueryOptions{}); err == nil {
				req.Jobs[0].JobModifyIndex = stored.JobModifyIndex
			}
			p.succeed(p.via.API.ApplyJobs(p.t.Context(), req, api.WriteOptions{}))
			time.Sleep(5 * time.Second)
		}
		seed := p.convertWorkload(true, seedJob, "a", "")
		policy := state.OriginObject{
			Name: "default/NetworkPolicy/p", Digest: "1", Selector: []state.OriginTerm{{Key: "app"}},
		}

		apply(seed)
		p.exit("seed", 0)
		apply(Job("web", 0), policy)
		_, err := p.via.API.RunJobAgain(p.t.Context(), "shop", api.WriteOptions{})
		if !errors.Is(err, api.ErrConflict) {
			p.t.Fatalf("got %v, want a conflict", err)
		}

		apply(seed, policy)
		p.succeed(p.via.API.RunJobAgain(p.t.Context(), "shop", api.WriteOptions{}))
		time.Sleep(5 * time.Second)
		p.wantAllocs(2, "seed")
	})
}

// A rollout of pods may never end, so an old pod that serves meanwhile is replaced by another old one.
func TestPodBesideAStuckSuccessorIsHealed(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	for name, disrupt := range map[string]func(p *composeProject, n *Node){
		"death": func(_ *composeProject, n *Node) { n.Die() },
		"drain": func(p *composeProject, n *Node) {
			drain := api.DrainRequest{DrainSpec: &api.DrainSpec{Deadline: time.Second}}
			p.succeed(p.via.API.DrainNode(p.t.Context(), n.ID(), drain, api.WriteOptions{}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withProject(t, 3, func(p *composeProject) {
				p.applyWorkload(true, migratingWorkload, "Deployment", "", 1)
				p.exit("init1", 0)
				n, _ := p.find("web1")

				job := p.convertWorkload(true, migratingWorkload, "Deployment", "", 2)
				job.Constraints[0].RTarget = n.ID()
				p.succeed(nil, p.Run(p.via, job))
				time.Sleep(20 * time.Second)

				disrupt(p, n)
				time.Sleep(2 * time.Minute)
				p.exit("init1", 0)
				p.wantAllocs(3, "init2 web1")
				p.exit("init2", 0)
				p.wantAllocs(3, "web2")
			})
		})
	}
}

func TestPodLostWithItsStuckSuccessorIsHealed(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	withProject(t, 1, func(p *composeProject) {
		p.applyWorkload(true, migratingWorkload, "Deployment", "", 1)
		p.exit("init1", 0)
		p.applyWorkload(true, migratingWorkload, "Deployment", "", 2)

		n, _ := p.find("web1")
		p.Add(false).Start()
		p.Add(false).Start()
		time.Sleep(20 * time.Second)
		n.Die()
		time.Sleep(2 * time.Minute)
		p.exit("init1", 0)
		p.wantAllocs(4, "init2 web1")
	})
}

func TestPodOfAJobKeepsItsResultWithoutItsNode(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	withProject(t, 2, func(p *composeProject) {
		p.applyWorkload(true, seedJob, "a", "")
		n, _ := p.find("seed")
		id := n.ID()
		p.exit("seed", 0)

		n.Die()
		time.Sleep(time.Minute)
		p.remove(p.via, id)
		p.succeed(p.via.API.CollectGarbage(p.t.Context()))
		p.applyWorkload(true, seedJob, "a", "")
		p.wantAllocs(1, "")
	})
}
