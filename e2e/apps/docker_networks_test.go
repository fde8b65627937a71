package apps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	networkLayouts = 8

	// composeNetworks selects the generated layouts of networks.
	composeNetworks part = "docker/networks"
)

// layoutService is a service of a generated layout.
type layoutService struct {
	project, name string
	networks      []string // empty if it has a networkMode
	networkMode   string
	published     int // 0 if it publishes no port
}

func (s layoutService) String() string { return s.project + "/" + s.name }

// isSealed reports whether all networks of the service are internal.
func (s layoutService) isSealed() bool {
	return !slices.ContainsFunc(s.networks, func(name string) bool { return name != "sealed" && name != "joined" })
}

// generateLayout returns the services of two projects. The network "sealed" is internal, and "shared" is external.
// "joined" is the first project's "sealed", which the second declares as external.
func generateLayout(seed int) (all []layoutService) {
	random := rand.New(rand.NewPCG(uint64(seed), 1))
	for _, project := range []string{"shop", "blog"} {
		project = sequenceName(seed) + "-" + project

		// Docker creates only the networks that a service uses.
		choices := []string{"default", "back", "sealed", "shared"}
		if slices.ContainsFunc(all, func(s layoutService) bool { return slices.Contains(s.networks, "sealed") }) {
			choices = append(choices, "joined")
		}

		for _, name := range []string{"web", "db", "worker"} {
			networks := slices.Clone(choices)
			random.Shuffle(len(networks), func(i, k int) { networks[i], networks[k] = networks[k], networks[i] })
			s := layoutService{project: project, name: name, networks: networks[:1+random.IntN(2)]}

			// Docker ignores the ports of a service that has only internal networks.
			if random.IntN(3) == 0 && !s.isSealed() {
				s.published = firstPort + seed%portRanges*portsPerSequence + len(all)
			}
			all = append(all, s)
		}
		all = append(all, layoutService{project: project, name: "sidecar", networkMode: "service:db"})
	}
	return all
}

// renderLayout returns the first revision of a project.
func renderLayout(seed int, project string, all []layoutService) revision {
	services := map[string]any{}
	for _, s := range all {
		if s.project != project {
			continue
		}

		service := map[string]any{"image": "REGISTRY/app:" + project, "restart": "always", "stop_grace_period": "1s"}
		if s.networkMode == "" {
			service["networks"], service["command"] = s.networks, []string{"observer", "listen", s.String()}
		} else {
			service["network_mode"] = s.networkMode
		}
		if s.published != 0 {
			service["ports"] = []string{fmt.Sprint(s.published, ":8080")}
		}
		services[s.name] = service
	}

	text, _ := json.Marshal(map[string]any{"services": services, "networks": map[string]any{ // plain data
		"back": nil, "sealed": map[string]any{"internal": true},
		"shared": map[string]any{"external": true, "name": sequenceName(seed)},
		"joined": map[string]any{"external": true, "name": all[0].project + "_sealed"},
	}})
	return revision{
		kind: "project", do: "create", project: project, builds: map[string]int{project: 0},
		files: map[string]string{"compose.yml": string(text)},
	}
}

// TestDockerNetworks compares who can connect to whom: at each address of a container, at its published port, and
// outside the platform.
func TestDockerNetworks(t *testing.T) {
	selected(t, "docker", []part{composeNetworks})
	first, count := seeds(t, networkLayouts)
	lab := newComposeLab(t)
	outside := listenOutside(t, lab.cluster.Wire.HostIP())

	for seed := first; seed < first+count; seed++ {
		t.Run(sequenceName(seed), func(t *testing.T) {
			s, all := lab.newSequence(t, seed), generateLayout(seed)
			s.part = composeNetworks
			for _, project := range []string{all[0].project, all[len(all)-1].project} {
				s.apply(renderLayout(seed, project, all))
			}

			docker, err := s.observeConnections(t.Context(), s.docker, all, outside)
			must(t, err)
			_, err = waitfor.Poll(t.Context(), nameLag, 3*time.Second, func(context.Context) error {
				drover, err := s.observeConnections(t.Context(), s.drover, all, outside)
				faults := compare(docker, drover, s.manual, networkAllowances(docker, drover))
				if err == nil && len(faults) > 0 {
					return errors.New("\n" + strings.Join(faults, "\n"))
				}
				return err
			})
			must(t, err)

			if os.Getenv("V") != "" {
				for _, name := range sortedKeys(docker) {
					t.Logf("%s = %s", name, docker[name])
				}
			}
		})
	}
}

// networkAllowances returns the published ports that only Drover opens, to a service that reaches their owner anyway.
func networkAllowances(docker, drover observations) map[string]difference {
	allowed := map[string]difference{}
	for name, value := range docker {
		from, to, isPort := strings.Cut(name, " to the published port of ")
		if isPort && value != drover[name] && docker[from+" to "+to] == "open" {
			allowed[name] = difference{"open", internalReachesPorts}
		}
	}
	return allowed
}

// listenOutside returns the address of a server that belongs to neither platform.
func listenOutside(t *testing.T, ip net.IP) string {
	t.Helper()
	l, err := net.Listen("tcp", ip.String()+":0") // the kernel completes connections that nobody accepts
	must(t, err)
	t.Cleanup(func() { must(t, l.Close()) })
	return l.Addr().String()
}

// askService runs a query of the observer in a service's container. Those on internal networks cannot report.
func (s *sequence) askService(ctx context.Context, on *side, service layoutService, query string) ([]string, error) {
	shell, command := s.engine.shell, fmt.Sprintf("docker exec %s-%s-1", service.project, service.name)
	if on == s.drover {
		shell = s.cluster.shell
		command = fmt.Sprintf("drover exec --namespace %s --task %s %s --", s.name, service.name, service.project)
	}

	out, err := shell(ctx, s.dir, command+" observer ask "+query+" </dev/null")
	return strings.Fields(out), err
}

func (s *sequence) observeConnections(ctx context.Context, on *side, all []layoutService, outside string) (
	observations, error,
) {
	targets := map[string]string{outside: "the outside"} // by address
	for _, to := range all {
		if to.networkMode != "" {
			continue
		}

		addrs, err := s.askService(ctx, on, to, "addresses")
		if err != nil {
			return nil, fmt.Errorf("on %s: %w", on.name, err)
		}
		for _, ip := range addrs {
			targets[ip+":8080"] = to.String()
		}
		for _, machine := range on.machines {
			if to.published != 0 {
				targets[fmt.Sprint(machine, ":", to.published)] = "the published port of " + to.String()
			}
		}
	}

	seen := observations{}
	for _, from := range all {
		reached, err := s.askService(ctx, on, from, "connect "+strings.Join(sortedKeys(targets), " "))
		if err != nil {
			return nil, fmt.Errorf("on %s: %w", on.name, err)
		}

		for _, target := range targets {
			seen[from.String()+" to "+target] = "blocked"
		}
		for _, addr := range reached {
			seen[from.String()+" to "+targets[addr]] = "open"
		}
	}
	return seen, nil
}

func TestLayoutsCoverAllKindsOfServices(t *testing.T) {
	kinds := map[string]func(layoutService) bool{
		"internal":        func(s layoutService) bool { return slices.Equal(s.networks, []string{"sealed"}) },
		"partly internal": func(s layoutService) bool { return slices.Contains(s.networks, "sealed") && !s.isSealed() },
		"joined":          func(s layoutService) bool { return slices.Equal(s.networks, []string{"joined"}) },
		"partly joined":   func(s layoutService) bool { return slices.Contains(s.networks, "joined") && !s.isSealed() },
		"shared":          func(s layoutService) bool { return slices.Contains(s.networks, "shared") },
		"published":       func(s layoutService) bool { return s.published != 0 },
	}

	var all []layoutService
	for seed := 1; seed <= networkLayouts; seed++ {
		all = append(all, generateLayout(seed)...)
	}
	for kind, matches := range kinds {
		if !slices.ContainsFunc(all, matches) {
			t.Errorf("no layout has a service of the kind %q", kind)
		}
	}
}
