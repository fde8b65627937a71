package agenttest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// keyRefPod is like secretPod, but refers to the key in its env block, as the job for a secretKeyRef does.
func keyRefPod(key string, optional bool) *state.Job {
	j := secretPod(key)
	task := &j.TaskGroups[0].Tasks[0]
	task.Templates[0].EmbeddedTmpl = fmt.Sprintf(`{{ droverSecretEnv "secrets/db" %t "db" }}`, optional)
	task.Env = map[string]string{"VALUE": "${secret.db." + key + "}", "TEXT": "$${secret.db.escaped}"}
	return j
}

// stuckPod returns a secretPod that never starts.
func stuckPod() *state.Job {
	j := secretPod("a")
	j.TaskGroups[0].Tasks[0].Templates[0].EmbeddedTmpl += `{{ droverSecretEnv "secrets/absent" false "x" }}`
	return j
}

// stall removes the key that the pod uses, so that its successor cannot start.
func (p podSecrets) stall() {
	p.put("b=1")
	p.expect("1", 2)
}

func (p podSecrets) pause() {
	all, _, err := p.client.JobDeployments(p.t.Context(), "web", api.QueryOptions{})
	p.check(err)
	p.succeed(p.client.PauseDeployment(p.t.Context(), all[0].ID, true, api.WriteOptions{}))
}

func TestPodStaysWhenItsValueReturns(t *testing.T) {
	withSecretPod(t, secretPod("a"), func(_ *testing.T, p podSecrets) {
		p.put("a=2 b=1")
		p.put("a=1 b=2")
		p.expect("1", 1)

		p.stall()
		p.put("a=1")
		p.expect("1", 2)
		p.expectStale(0, false)

		p.put("a=2")
		p.expect("2", 3)
		p.put("a=1")
		p.expect("1", 4)
	})
}

func TestPodOfAllKeysComparesEachKey(t *testing.T) {
	j := secretPod("a")
	j.TaskGroups[0].Tasks[0].Templates[0].EmbeddedTmpl += `{{ droverSecretEnvAll "secrets/db" false "" }}`

	withSecretPod(t, j, func(_ *testing.T, p podSecrets) {
		p.put("a=1 b=1 c=1")
		p.put("a=1 b=1")
		p.expect("1", 1)

		p.put("a=2 b=2")
		p.expect("2", 2)
		p.put("a=1 b=2")
		p.expect("1", 3)
	})
}

func TestPodOutlivesTheHistoryOfItsValues(t *testing.T) {
	withSecretPod(t, secretPod("a"), func(_ *testing.T, p podSecrets) {
		n := p.Nodes[0]
		id := n.Machine.Running()[0]
		spec, _ := n.Machine.Spec(id)
		p.check(p.apply(stuckPod(), p.jobIndex(), "a=2"))
		for i := range state.MaxVariableVersions {
			p.put(fmt.Sprint("a=2 b=", i))
		}

		p.check(n.Machine.Exit(id, runtime.Exit{Code: 1}))
		p.expect("1", 2)

		p.check(os.Remove(filepath.Join(spec.Dirs.Secrets, ".db.env"))) // as a reboot does
		p.check(n.Machine.Exit(id, runtime.Exit{Code: 1}))
		p.expect("2", 2)
	})
}

func TestPodScalesWithoutEndingAPause(t *testing.T) {
	withSecretPod(t, secretPod("a"), func(t *testing.T, p podSecrets) {
		p.stall()
		p.pause()
		p.put("a=2")

		for _, count := range []int{1, 2} {
			p.succeed(p.client.Scale(t.Context(), "web", api.ScaleRequest{Count: &count}, api.WriteOptions{}))
			time.Sleep(10 * time.Second)

			j, _, err := p.client.Job(t.Context(), "web", api.QueryOptions{})
			p.check(err)
			if j.Rollout.Status != state.RolloutPaused {
				t.Fatalf("after scaling to %d, the deployment is %s", count, j.Rollout.Status)
			}
		}
	})
}

func TestPodPredecessorGetsNoIntermediateValues(t *testing.T) {
	withSecretPod(t, withoutPodBlock(secretPod("a")), func(_ *testing.T, p podSecrets) {
		p.check(p.apply(stuckPod(), p.jobIndex(), "a=2"))
		p.expect("1", 2)
		p.put("a=3")
		p.expect("1", 3)

		machine := p.Nodes[0].Machine
		p.check(machine.Exit(machine.Running()[0], runtime.Exit{Code: 1}))
		p.expect("1", 3)
	})
}

func TestPodWaitsForAMissingKey(t *testing.T) {
	j := asBatchPod(keyRefPod("a", false))

	inBubble(t, Options{Servers: 1}, func(_ *testing.T, c *Cluster) {
		p := podSecrets{c, c.Nodes[0].API}
		p.put("b=1")
		p.check(c.Run(c.Nodes[0], j))
		time.Sleep(time.Minute)

		p.put("a=1")
		p.expect("1", 1)
	})
}

func TestPodLacksTheVariableOfAnOptionalKey(t *testing.T) {
	withSecretPod(t, keyRefPod("a", true), func(t *testing.T, p podSecrets) {
		machine := p.Nodes[0].Machine
		for i, items := range []string{"b=1", "a="} {
			p.put(items)
			p.expect("", 2+i)

			spec, _ := machine.Spec(machine.Running()[0])
			if _, set := spec.Env["VALUE"]; set != (items == "a=") {
				t.Errorf("with %s, VALUE is set: %t", items, set)
			}
		}
	})
}
