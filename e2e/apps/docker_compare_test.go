package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	// nameLag limits how long the platforms may disagree after both have applied a revision.
	nameLag = 45 * time.Second

	readFiles = `sh echo files:; (grep -Hs '' /data/*/marks /etc/app/* || true) | sort`
	markData  = `sh for dir in /data/*; do [ ! -d $dir ] || echo %s >>$dir/marks; done; echo done`
)

// side is what a sequence knows about one platform.
type side struct {
	*observers
	name     string
	machines []net.IP
	agreed   view // after the previous edit
}

// view is the state of a sequence's projects on one platform.
type view struct {
	seen    observations
	started []*observer
	homes   map[string]string // the machine that has each project's published ports
}

// compare waits until the platforms agree, and then adds a mark to all volumes. A restart that comes too late for one
// edit fails the next.
func (s *sequence) compare(r revision) {
	ctx := s.t.Context()
	var docker, drover view
	_, err := waitfor.Poll(ctx, nameLag, 3*time.Second, func(context.Context) error {
		var dockerErr, droverErr error
		docker, dockerErr = s.observe(ctx, s.docker)
		drover, droverErr = s.observe(ctx, s.drover)
		if err := errors.Join(dockerErr, droverErr); err != nil {
			return err
		}

		faults := compare(docker.seen, drover.seen, s.manual, s.allowances(r, docker.seen, drover.seen))
		if len(faults) > 0 {
			return errors.New("\n" + strings.Join(faults, "\n"))
		}
		return nil
	})
	if err != nil {
		s.t.Fatalf("after %q: %v", r, err)
	}

	s.docker.agreed, s.drover.agreed = docker, drover
	for _, o := range slices.Concat(docker.started, drover.started) {
		if !o.exited.Load() {
			_, err := o.ask(ctx, fmt.Sprintf(markData, fmt.Sprint(len(s.done), "-", o.Name)))
			must(s.t, err)
		}
	}

	if os.Getenv("V") != "" {
		s.t.Log(r)
		for _, name := range sortedKeys(docker.seen) {
			s.t.Logf("%s = %q", name, docker.seen[name])
		}
	}
}

// allowances returns the deliberate differences after an edit, each with its sentence in the manual.
func (s *sequence) allowances(r revision, docker, drover observations) map[string]difference {
	allowed := map[string]difference{}
	for _, own := range s.applied {
		for asker := range own.containers {
			reaches := asker + " reaches as "
			for name, owners := range own.names {
				owners = slices.DeleteFunc(slices.Clone(owners), func(o string) bool { return !own.connects(asker, o) })
				if len(owners) == 0 {
					continue
				}

				allowed[reaches+name] = difference{strings.Join(owners, ":8080, ") + ":8080", ownProjectFirst}
				if generated := own.project + "-" + name + "-1"; own.names[generated] == nil {
					allowed[reaches+generated] = difference{allowed[reaches+name].value, generatedAlias}
				}
			}

			// Docker drops the generated name of a service that has a container_name.
			for service, container := range s.containers() {
				name := strings.Replace(service, "/", "-", 1) + "-1"
				visible := own.connects(asker, service) || docker[reaches+container] != ""
				if visible && name != container {
					allowed[reaches+name] = difference{service + ":8080", generatedName}
				}
			}
		}
	}

	if slices.Contains([]string{"network", "alias", "container_name"}, r.kind) {
		allowed[r.project+"/"+r.service+" starts"] = difference{"", namesRestartNothing}
	}

	// An allowance applies only where the platforms differ.
	maps.DeleteFunc(allowed, func(name string, _ difference) bool { return docker[name] == drover[name] })
	return allowed
}

// connects reports whether two services of the project share a network.
func (r revision) connects(a, b string) bool {
	hasJoined := func(network string) bool { return slices.Contains(r.networks[b], network) }
	return slices.ContainsFunc(r.networks[a], hasJoined)
}

// containers returns the container name of each service of both projects.
func (s *sequence) containers() map[string]string {
	all := map[string]string{}
	for _, project := range s.applied {
		maps.Copy(all, project.containers)
	}
	return all
}

func (s *sequence) observe(ctx context.Context, on *side) (view, error) {
	v := view{seen: observations{}, started: on.in(s.name), homes: map[string]string{}}
	starts := map[string]int{}
	for _, o := range v.started[len(on.agreed.started):] {
		starts[o.Name]++
		v.seen[o.Name+" starts"] = strconv.Itoa(starts[o.Name])
	}

	var running []string
	errs := []error{s.observePorts(ctx, on, v)}
	for _, o := range v.started {
		if !o.exited.Load() {
			running, errs = append(running, o.Name), append(errs, s.observeContainer(ctx, o, v.seen))
		}
	}

	slices.Sort(running)
	if want := sortedKeys(s.containers()); !slices.Equal(running, want) {
		errs = append(errs, fmt.Errorf("%v run, want %v", running, want))
	}
	if err := errors.Join(errs...); err != nil {
		return v, fmt.Errorf("on %s: %w", on.name, err)
	}
	return v, nil
}

// observeContainer adds a container's image, arguments and variables, its files, and whom it reaches by each name.
func (s *sequence) observeContainer(ctx context.Context, o *observer, seen observations) error {
	files, filesErr := o.ask(ctx, readFiles)
	reached, err := o.ask(ctx, "reach 8080 "+strings.Join(sortedKeys(s.names), " "))
	if err := errors.Join(filesErr, err); err != nil {
		return fmt.Errorf("ask %s: %w", o.Name, err)
	}

	seen[o.Name+" environment"], seen[o.Name+" files"] = o.Env, files
	for line := range strings.Lines(reached) {
		name, responses, _ := strings.Cut(strings.TrimSpace(line), " ")
		seen[o.Name+" reaches as "+name] = responses
	}
	return nil
}

// observePorts adds who responds at each port, and whether that is on the machine that has had the project's ports.
func (s *sequence) observePorts(ctx context.Context, on *side, v view) error {
	for _, port := range slices.Sorted(maps.Keys(s.ports)) {
		project := s.ports[port]
		for _, machine := range on.machines {
			body, err := respond(ctx, fmt.Sprintf("http://%s:%d", machine, port))
			if errors.Is(err, syscall.ECONNREFUSED) {
				continue
			}
			if err != nil {
				return err
			}

			v.homes[project] = cmp.Or(on.agreed.homes[project], v.homes[project], machine.String())
			elsewhere := machine.String() != v.homes[project]
			v.seen[fmt.Sprint("port ", port)] += body + when(elsewhere, " on another machine")
		}
	}
	return nil
}

func respond(ctx context.Context, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	return string(body), err
}
