package templates

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// Health statuses of an Instance.
const (
	Passing  = "passing"
	Warning  = "warning"
	Critical = "critical"
)

// Instance is a registered instance of a service. Templates see it in the shape of Consul or of Nomad.
type Instance struct {
	ID, Name, Namespace string
	JobID, AllocID      string
	Node                Node
	Address             string
	Port                int
	HostPort            int  // the port that is published on the node if Address is in the pod network, else 0
	Unroutable          bool // Address is in the pod network, which the local node lacks
	Tags                []string
	Meta                map[string]string
	Status              string
	Checks              []InstanceCheck
	Weights             Weights
}

// InstanceCheck is a health check of an Instance.
type InstanceCheck struct{ Name, Type, Status string }

// Weights are the load balancing weights of an Instance for each health status.
type Weights struct{ Passing, Warning int }

// ServiceQuery selects instances of a service.
type ServiceQuery struct {
	Name       string
	Namespace  string // "" unless the query names one
	Datacenter string // likewise
	Near       string // name of the node whose instances come first; "_agent" is the local node

	tag      string
	statuses []string // nil means any
	byNode   bool     // sort by node name
	count    int      // number of instances to choose by rendezvous hashing; 0 means all
	key      string   // input to the hash
}

// ParseServiceQuery parses the arguments of service, connect or nomadService: "tag.name?query@datacenter~near|filter",
// optionally after a count and a key, or followed by a separate filter.
func ParseServiceQuery(function string, args []string) (q ServiceQuery, err error) {
	call := fmt.Sprintf("%s %q", function, strings.Join(args, " "))
	if len(args) == 3 {
		if q.count, err = strconv.Atoi(args[0]); err != nil || q.count < 1 {
			return q, fmt.Errorf("%s: expected a count of at least 1, a key and a service name", call)
		}
		q.key, args = args[1], args[2:]
	}
	consul := function != "nomadService"
	if len(args) != 1 && (!consul || len(args) != 2) {
		return q, fmt.Errorf("%s: expected a service name, or a count, a key and a service name", call)
	}
	rest, filter, _ := strings.Cut(strings.Join(args, "|"), "|")
	rest, q.Datacenter, q.Near = SplitLocation(rest)
	rest, query, _ := strings.Cut(rest, "?")
	if i := strings.LastIndexByte(rest, '.'); i >= 0 {
		q.tag, rest = rest[:i], rest[i+1:]
	}
	q.Name, q.byNode = rest, consul
	if consul {
		filter = cmp.Or(filter, Passing)
	} else {
		q.Datacenter = "" // it is a region
	}
	if q.statuses, err = parseFilter(filter); err == nil {
		q.Namespace, err = parseParameters(query)
	}
	if err != nil {
		return q, fmt.Errorf("%s: %w", call, err)
	}
	return q, nil
}

// SplitLocation splits "rest@datacenter~near".
func SplitLocation(query string) (rest, datacenter, near string) {
	rest, near, _ = strings.Cut(query, "~")
	rest, datacenter, _ = strings.Cut(rest, "@")
	return rest, datacenter, near
}

func parseFilter(filter string) ([]string, error) {
	statuses := strings.FieldsFunc(filter, func(r rune) bool { return r == ',' || r == ' ' })
	for _, s := range statuses {
		if !slices.Contains([]string{"any", Passing, Warning, Critical, "maintenance"}, s) {
			return nil, fmt.Errorf("unknown health filter %q; use any, passing, warning or critical", s)
		}
	}
	if len(statuses) == 0 || slices.Contains(statuses, "any") {
		return nil, nil
	}
	return statuses, nil
}

// parseParameters returns the namespace in the parameters of a query. Consul's default namespace is the job's.
func parseParameters(query string) (namespace string, err error) {
	params, err := url.ParseQuery(query)
	if err != nil {
		return "", err
	}
	for _, name := range slices.Sorted(maps.Keys(params)) {
		switch value := params.Get(name); {
		case value == "default" && (name == "ns" || name == "partition"):
		case name == "ns":
			namespace = value
		default:
			return "", fmt.Errorf("%s=%s is not supported, because templates list only the services of this cluster",
				name, value)
		}
	}
	return namespace, nil
}

// AcceptsStatus reports whether the query lists instances with a health status.
func (q ServiceQuery) AcceptsStatus(status string) bool {
	return q.statuses == nil || slices.Contains(q.statuses, status)
}

// Matches reports whether an instance has the tag and datacenter that the query asks for.
func (q ServiceQuery) Matches(i Instance) bool {
	return (q.tag == "" || slices.Contains(i.Tags, q.tag)) &&
		(q.Datacenter == "" || q.Datacenter == i.Node.Datacenter)
}

// Arrange sorts the matching instances in place, and returns as many as the query asks for.
func (q ServiceQuery) Arrange(all []Instance) []Instance {
	switch {
	case q.count > 0:
		weight := func(i Instance) uint64 {
			return xxhash.Sum64String(q.key + "\x00" + i.AllocID + "-" + strconv.Itoa(i.Port))
		}
		slices.SortFunc(all, func(a, b Instance) int { return cmp.Compare(weight(b), weight(a)) })
		return all[:min(q.count, len(all))]
	case q.byNode:
		slices.SortStableFunc(all, func(a, b Instance) int { return CompareNodes(a.Node, b.Node, q.Near) })
	}
	return all
}

// CompareNodes orders nodes by name, except that the node named near comes first.
func CompareNodes(a, b Node, near string) int {
	switch {
	case a.Node == b.Node:
		return 0
	case a.Node == near:
		return -1
	case b.Node == near:
		return 1
	}
	return cmp.Compare(a.Node, b.Node)
}
