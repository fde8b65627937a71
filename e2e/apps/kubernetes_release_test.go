package apps

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

// prunable limits kubectl to the kinds that the steps leave out.
const prunable = "--prune --all --prune-allowlist={core/v1/{ConfigMap,Secret,Service,Pod},batch/v1/{Job,CronJob}," +
	"apps/v1/{Deployment,StatefulSet,DaemonSet},networking.k8s.io/v1/{Ingress,NetworkPolicy}," +
	"policy/v1/PodDisruptionBudget}"

// reloadNote matches the note that follows the name of a ConfigMap or a Secret, and those of others with the same note.
const reloadNote = `(, \S+)* a change of a value that pods use replaces the pods`

// release is an application in a namespace of both platforms.
type release struct {
	*comparison
	t              *testing.T
	namespace, dir string

	input   manifests // of the next apply
	applied manifests // and not pruned since
	output  string    // of Drover's last apply
	done    []string  // describes the steps so far
}

func (c *comparison) newRelease(t *testing.T, namespace string) *release {
	t.Helper()
	s := &release{comparison: c, t: t, namespace: namespace, dir: t.TempDir(), input: manifests{}, applied: manifests{}}
	must(t, c.kubernetes.createNamespace(t.Context(), namespace))
	_, err := c.drover.shell(t.Context(), s.dir, "drover namespace apply "+namespace)
	must(t, err)
	c.drover.logIn(t, namespace)
	t.Cleanup(s.remove)
	return s
}

func (s *release) remove() {
	ctx, client := context.Background(), s.drover.via.API
	if s.t.Failed() && s.namespace != clientNamespace {
		pods, _ := s.kubernetes.shell(ctx, s.dir, "kubectl get pods --namespace "+s.namespace)
		allocs, _ := s.drover.shell(ctx, s.dir, "drover ps --namespace "+s.namespace) // the outputs include any error
		s.t.Logf("steps: %s\n%s\n%s\n%s", strings.Join(s.done, "; "), s.output, pods, allocs)
	}

	must(s.t, s.kubernetes.call(ctx, http.MethodDelete, "/api/v1/namespaces/"+s.namespace, "", nil))
	jobs, _, err := client.Jobs(ctx, api.QueryOptions{Namespace: s.namespace})
	must(s.t, err)
	for _, j := range jobs {
		_, err := client.StopJob(ctx, j.ID, false, api.WriteOptions{Namespace: s.namespace})
		must(s.t, err)
	}
}

// play runs the steps, and returns the number of behaviors that they have compared.
func (s *release) play(steps []step) (behaviors int64) {
	for i, st := range steps {
		s.done = append(s.done, st.Do)
		s.edit(st)

		switch {
		case st.Restart != "":
			s.kubectl("rollout restart " + st.Restart)
			s.mustRun("job restart --reschedule " + path.Base(st.Restart))
		case st.Scale != nil:
			for id, count := range st.Scale {
				s.kubectl(fmt.Sprintf("scale %s --replicas %d", id, count))
				s.mustRun(fmt.Sprintf("job scale --detach %s %d", path.Base(id), count))
			}
		case !s.apply(st, i+1 < len(steps) && steps[i+1].onlyPrunes()):
			continue
		}

		s.compare(st)
		behaviors += int64(len(st.Observe))
	}
	return behaviors
}

func (st step) onlyPrunes() bool { return st.Prune && len(st.Put)+len(st.Replace)+len(st.Omit) == 0 }

func (s *release) edit(st step) {
	for old, text := range st.Replace {
		before := maps.Clone(s.input)
		for id := range s.input {
			s.input[id] = strings.ReplaceAll(s.input[id], old, text)
		}
		if maps.Equal(before, s.input) {
			s.t.Fatalf("no object contains %q", old)
		}
	}

	maps.Copy(s.input, st.Put)
	for _, id := range st.Omit {
		delete(s.input, id)
	}
	if os.Getenv("V") != "" {
		s.t.Logf("%s: put %q, omit %v", st.Do, st.Put, st.Omit)
	}
}

// apply applies the input to both platforms. If Drover refuses it, Drover also gets the objects that were left out.
// But if the next step prunes, that is the remedy, and apply returns false without having changed either platform.
func (s *release) apply(st step, nextPrunes bool) bool {
	if st.Prune {
		clear(s.applied)
	}
	maps.Copy(s.applied, s.input)

	accepted := s.input
	if len(s.applied) == len(s.input) {
		s.applyWhole(st.Prune)
	} else if s.refusesPartialInput() {
		if nextPrunes {
			return false
		}
		accepted = s.applied
		s.applyWhole(false)
	}

	s.applyToKubernetes(st.Prune)
	for source, workloads := range st.Reloads {
		for _, id := range workloads {
			if accepted[id] != "" {
				s.requireNote(source + reloadNote)
				s.kubectl("rollout restart " + id)
			}
		}
	}
	return true
}

// removal matches the refusal of an edit that takes a volume, a guard or an address from a workload.
var removal = regexp.MustCompile(`would lose the (volume|secret|guard|last address)`)

// applyWhole applies all objects to Drover. Unlike kubectl, it needs --prune for an edit that removes something.
func (s *release) applyWhole(prune bool) {
	err := s.applyToDrover(s.applied, when(prune, "--prune --yes"))
	if err != nil && removal.MatchString(s.output) {
		err = s.applyToDrover(s.applied, "--prune --yes")
	}
	must(s.t, err)
}

// applyToKubernetes also recreates a Job whose template has changed, as its user would have to.
func (s *release) applyToKubernetes(prune bool) {
	apply, flags := "apply --validate=false --openapi-patch=false -f "+s.write(s.input)+" ", when(prune, prunable)
	out, err := s.kubernetes.shell(s.t.Context(), s.dir, "kubectl --namespace "+s.namespace+" "+apply+flags)
	if !regexp.MustCompile(`Job.* is invalid: spec.template: .*field is immutable`).MatchString(out) {
		must(s.t, err)
		return
	}

	s.kubectl(apply + "--force") // which cannot prune
	s.kubectl(apply + flags)
}

func (s *release) requireNote(pattern string) {
	if !regexp.MustCompile(pattern).MatchString(strings.Join(strings.Fields(s.output), " ")) {
		s.t.Errorf("no note matches %q", pattern)
	}
}

// refusesPartialInput applies an input that lacks objects to Drover, and checks a refusal.
func (s *release) refusesPartialInput() bool {
	before := s.versions()
	dryErr := s.applyToDrover(s.input, "--dry-run")
	err := s.applyToDrover(s.input, "")
	if (dryErr == nil) != (err == nil) {
		s.t.Fatalf("the dry run and the apply disagree: %v", errors.Join(dryErr, err))
	}
	if err == nil {
		return false
	}

	if after := s.versions(); !maps.Equal(before, after) {
		s.t.Fatalf("the refused apply has changed %v to %v", before, after)
	}

	_, refusal, _ := strings.Cut(s.output, "Error: nothing was applied")
	namesObject := slices.ContainsFunc(slices.Collect(maps.Keys(s.applied)), func(id string) bool {
		named := strings.Contains(refusal, id) || strings.Contains(refusal, fmt.Sprintf("job %q", path.Base(id)))
		return named && s.input[id] == ""
	})
	explained := namesObject && regexp.MustCompile(`Include |; add it`).MatchString(refusal)
	explained = explained || removal.MatchString(refusal)
	if !explained && !strings.Contains(refusal, "selects no workload in the input; add the workload") {
		s.t.Errorf("the refusal lacks the missing object or the remedy:\n%s", s.output)
	}

	s.done = append(s.done, "(refused)")
	s.refusals.Add(1)
	return true
}

// versions returns the index of the last change of each job and variable.
func (s *release) versions() map[string]uint64 {
	query := api.QueryOptions{Namespace: s.namespace}
	jobs, _, err := s.drover.via.API.Jobs(s.t.Context(), query)
	must(s.t, err)
	variables, _, err := s.drover.via.API.Variables(s.t.Context(), query)
	must(s.t, err)

	versions := map[string]uint64{}
	for _, j := range jobs {
		versions[j.ID] = j.JobModifyIndex
	}
	for _, v := range variables {
		versions[v.Path] = v.ModifyIndex
	}
	return versions
}

func (s *release) write(m manifests) (file string) {
	text, err := m.render(s.namespace, s.image)
	must(s.t, err)
	must(s.t, os.WriteFile(filepath.Join(s.dir, "app.yaml"), []byte(text), 0o600))
	return "app.yaml"
}

func (s *release) applyToDrover(m manifests, flags string) (err error) {
	s.output, err = s.drover.shell(s.t.Context(), s.dir, fmt.Sprintf(
		"drover apply --namespace %s --stack %[1]s --update-secrets -f %s %s", s.namespace, s.write(m), flags))
	return err
}

func (s *release) mustRun(args string) {
	_, err := s.drover.shell(s.t.Context(), s.dir, "drover "+args+" --namespace "+s.namespace)
	must(s.t, err)
}

func (s *release) kubectl(args string) {
	_, err := s.kubernetes.shell(s.t.Context(), s.dir, "kubectl --namespace "+s.namespace+" "+args)
	must(s.t, err)
}
