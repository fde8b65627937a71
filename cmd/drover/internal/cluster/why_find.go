package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// Kinds of subjects.
const (
	kindJob     = "job"
	kindService = "service"
	kindAlloc   = "allocation"
	kindNode    = "node"
	kindHost    = "host"
)

// maxCandidates limits the matches that the error for an ambiguous name lists.
const maxCandidates = 8

// subject is something that `why` can explain.
type subject struct {
	Kind        string
	Namespace   string `json:",omitempty"`
	Name        string
	ID          string `json:",omitempty"` // of an allocation or node
	Explanation any
	Health      *api.JobProblems `json:",omitempty"` // of a service's jobs

	alloc   *api.AllocListItem
	route   *api.IngressTest
	service *subject // where route leads
}

// String describes the subject for a heading or an error.
func (x subject) String() string {
	text := x.Kind + " " + x.Name
	if x.ID != "" {
		text += " (" + cli.ShortID(x.ID, false) + ")"
	}
	if x.Namespace != "" && x.Namespace != api.DefaultNamespace {
		text += " in namespace " + x.Namespace
	}
	return cli.OneLine(text)
}

// search collects the subjects whose name or ID starts with a word.
type search struct {
	r    *cli.Query
	c    *api.Client
	q    api.QueryOptions
	word string

	found    []subject
	unrouted string // why the word, as a host name, has no route
}

// findSubjects returns what a word refers to. It skips the kinds that the caller may not list.
func findSubjects(ctx context.Context, r *cli.Query, c *api.Client, word string) ([]subject, error) {
	if word == "" {
		return nil, errors.New("the name is empty")
	}

	s := &search{r: r, c: c, word: word}
	s.q = api.QueryOptions{Prefix: word, Namespace: cmp.Or(r.App.Namespace, api.AllNamespaces)}
	kinds := []struct {
		name string
		find func(context.Context) error
	}{{"jobs", s.jobs}, {"services", s.services}, {"allocations", s.allocs}, {"nodes", s.nodes}, {"hosts", s.host}}

	var denied []string
	var denial error
	for _, kind := range kinds {
		if err := kind.find(ctx); errors.Is(err, api.ErrForbidden) {
			denied, denial = append(denied, kind.name), err
		} else if err != nil {
			return nil, err
		}
	}

	switch {
	case len(s.found) > 0:
		best, err := bestMatches(s.found, word, cmp.Or(r.App.CurrentNamespace(), api.DefaultNamespace))
		return withRoutedService(best), err
	case s.unrouted != "":
		return nil, api.NewError(api.CodeNotFound, "list the routes with `drover ingress list -A`",
			"%s matches no route: %s", word, s.unrouted)
	case denial != nil:
		return nil, fmt.Errorf("nothing that you can see matches %q; cannot search %s: %w", word,
			cli.Join(denied), denial)
	}
	return nil, api.NewError(api.CodeNotFound, "list the jobs of all namespaces with `drover job list -A`",
		"no job, allocation, node, service or host name matches %q", word)
}

// bestMatches prefers whole names to prefixes, and then the current namespace to others. Prefixes must match one
// name, and all results to one namespace.
func bestMatches(found []subject, word, namespace string) ([]subject, error) {
	isExact := func(x subject) bool { return x.Name == word || x.ID == word }
	found = prefer(found, isExact)

	if slices.ContainsFunc(found, func(x subject) bool { return x.Namespace == namespace }) {
		found = prefer(found, func(x subject) bool { return x.Namespace == namespace || x.Namespace == "" })
	}

	first := found[0] // has a namespace if any of them does
	next := ""
	for _, x := range found {
		if !isExact(x) && (x.Name != first.Name || x.ID != first.ID) {
			next = "use the full name or a longer prefix"
		} else if x.Namespace != "" && x.Namespace != first.Namespace {
			next = cmp.Or(next, "choose one with --namespace")
		}
	}
	if next == "" {
		return found, nil
	}

	names := cli.Names(found[:min(len(found), maxCandidates)], subject.String)
	if len(found) > maxCandidates {
		names = append(names, "more")
	}
	return nil, api.NewError(api.CodeConflict, next, "%q matches %s", word, cli.Join(names))
}

// prefer returns the subjects that pass a test, or all if none does.
func prefer(all []subject, test func(subject) bool) []subject {
	if !slices.ContainsFunc(all, test) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(x subject) bool { return !test(x) })
}

// withRoutedService adds the service that a host is routed to.
func withRoutedService(found []subject) []subject {
	for _, x := range found {
		if x.service != nil && !slices.Contains(found, *x.service) {
			return append(found, *x.service)
		}
	}
	return found
}

func (s *search) jobs(ctx context.Context) error {
	jobs, err := cli.FetchAll(ctx, s.r, s.q, s.c.Jobs)
	for _, j := range jobs {
		if !strings.HasPrefix(j.ParentID, s.word) { // a job stands for its runs
			s.found = append(s.found, subject{Kind: kindJob, Namespace: j.Namespace, Name: j.ID})
		}
	}
	return err
}

// serviceDNSName matches the host names of services inside the cluster. It captures the service and any namespace.
var serviceDNSName = regexp.MustCompile(`^([\w-]+)\.(?:service\.(?:consul|nomad)|([\w-]+)\.drover\.internal)\.?$`)

func (s *search) services(ctx context.Context) error {
	q, dns := s.q, serviceDNSName.FindStringSubmatch(s.word)
	if dns != nil {
		q.Prefix, q.Namespace = dns[1], cmp.Or(dns[2], q.Namespace)
	}

	lists, err := cli.FetchAll(ctx, s.r, q, s.c.Services)
	for _, list := range lists {
		for _, x := range list.Services {
			if dns == nil || x.ServiceName == q.Prefix {
				s.found = append(s.found, subject{Kind: kindService, Namespace: x.Namespace, Name: x.ServiceName})
			}
		}
	}
	return err
}

// allocs finds allocations by ID, or the newest of each namespace by a name such as web.app[0].
func (s *search) allocs(ctx context.Context) error {
	q, byName := s.q, strings.HasSuffix(s.word, "]")
	if byName {
		q.Prefix, q.Filter = "", fmt.Sprintf("Name == %q", s.word)
	}
	allocs, err := cli.FetchAll(ctx, s.r, q, s.c.Allocations)
	slices.SortFunc(allocs, func(a, b api.AllocListItem) int { return cmp.Compare(b.CreateIndex, a.CreateIndex) })

	seen := map[string]bool{}
	for _, a := range allocs {
		if !byName || !seen[a.Namespace] {
			x := subject{Kind: kindAlloc, Namespace: a.Namespace, Name: a.Name, ID: a.ID, alloc: &a}
			s.found = append(s.found, x)
		}
		seen[a.Namespace] = true
	}
	return err
}

func (s *search) nodes(ctx context.Context) error {
	nodes, err := cli.FetchAll(ctx, s.r, api.QueryOptions{}, s.c.Nodes)
	for _, n := range nodes {
		if strings.HasPrefix(n.Name, s.word) || strings.HasPrefix(n.ID, s.word) || n.Address == s.word {
			s.found = append(s.found, subject{Kind: kindNode, Name: n.Name, ID: n.ID})
		}
	}
	return err
}

// host adds the word if the ingress routes it. A rule without a host matches any word, so it counts only if the word
// looks like an address and is nothing else.
func (s *search) host(ctx context.Context) error {
	test, err := s.testIngress(ctx)
	if errors.Is(err, api.ErrInvalid) && !strings.Contains(s.word, "://") {
		return nil
	} else if err != nil {
		return err
	}

	onlyAddress := len(s.found) == 0 && strings.ContainsAny(s.word, ".:")
	named := test.Route != nil && strings.Contains(test.Route.Route.Rule, "`"+s.word+"`")
	if !onlyAddress && !named {
		return nil
	}

	x := subject{Kind: kindHost, Name: s.word, route: &test}
	if route := test.Route; route != nil {
		q := api.QueryOptions{Namespace: route.Namespace}
		if _, err := cli.Find(ctx, s.r, q, route.ServiceName, s.c.FindService); err == nil { // a route may have none
			x.service = &subject{Kind: kindService, Namespace: route.Namespace, Name: route.ServiceName}
		}
	} else if test.Redirect == "" {
		s.unrouted = test.Why
		return nil
	}

	s.found = append(s.found, x)
	return nil
}

// testIngress asks where the ingress would send a request for the word. Without a scheme, it tries HTTPS and then HTTP.
func (s *search) testIngress(ctx context.Context) (api.IngressTest, error) {
	var q api.QueryOptions
	if s.r.App.CurrentNamespace() == api.AllNamespaces { // the test covers them all, but does not accept *
		q.Namespace = api.DefaultNamespace
	}
	ask := func(url string) (api.IngressTest, error) {
		return cli.Fetch(s.r, q, func(q api.QueryOptions) (api.IngressTest, api.QueryMeta, error) {
			return s.c.TestIngress(ctx, api.IngressQuestion{URL: url}, q)
		})
	}

	if !strings.Contains(s.word, "://") {
		if test, err := ask("https://" + s.word); err != nil || test.Route != nil {
			return test, err
		}
	}
	return ask(s.word)
}
