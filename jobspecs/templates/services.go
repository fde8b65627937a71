package templates

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
)

// Node is a node of the cluster, with the fields that it has in Consul's catalog.
type Node struct {
	ID              string
	Node            string // the name
	Address         string
	Datacenter      string
	TaggedAddresses map[string]string
	Meta            map[string]string
}

// NodeServices is a node and the instances on it.
type NodeServices struct {
	Node      Node
	Instances []Instance
}

// ServiceSummary is a service and the tags of all its instances.
type ServiceSummary struct {
	Name string
	Tags []string
}

// healthService is an element of the result of service.
type healthService struct {
	Node, NodeID, NodeAddress string
	NodeTaggedAddresses       map[string]string
	NodeMeta, ServiceMeta     map[string]string
	Address                   string
	ServiceTaggedAddresses    map[string]serviceAddress
	ID, Name                  string
	Tags                      []string
	Checks                    []healthCheck
	Status                    string
	Port                      int
	Weights                   Weights

	Namespace, AllocID string `json:"-" yaml:"-" toml:"-"` // not in Consul
}

type serviceAddress struct {
	Address string
	Port    int
}

type healthCheck struct {
	Node, CheckID, Name, Status string
	Notes, Output               string // always ""
	ServiceID, ServiceName      string
	ServiceTags                 []string
	Type                        string
}

// nomadService is an element of the result of nomadService.
type nomadService struct {
	ID, Name       string
	Node           string // the ID
	Address        string
	Port           int
	Datacenter     string
	Tags           []string
	JobID, AllocID string

	Namespace, NodeAddress string `json:"-" yaml:"-" toml:"-"` // not in Nomad
}

// catalogNode is the result of node.
type catalogNode struct {
	Node     *Node // nil if it does not exist
	Services []nodeService
}

type nodeService struct {
	ID, Service       string
	Tags              []string
	Meta              map[string]string
	Port              int
	Address           string
	EnableTagOverride bool
}

// serviceFuncs returns the functions that read and group services and nodes.
func (r *rendering) serviceFuncs() map[string]any {
	plain := func(function string) any {
		return func(args ...any) (any, error) { return r.lookup(function, toStrings(args)...) }
	}
	return map[string]any{
		"service":       instanceLister(r, "service", asHealthService),
		"connect":       instanceLister(r, "service", asHealthService),
		"nomadService":  instanceLister(r, "nomadService", asNomadService),
		"services":      plain("services"),
		"nomadServices": plain("nomadServices"),
		"nodes":         plain("nodes"),
		"datacenters":   func(...bool) (any, error) { return r.lookup("datacenters") },
		"node":          r.node,
		"byTag":         byTag,
		"byPort":        byPort,
		"byMeta":        byMeta,
	}
}

// instanceLister returns a template function that lists instances in the given shape.
func instanceLister[T any](r *rendering, function string, shape func(Instance) T) any {
	return func(args ...any) (any, error) {
		v, err := r.lookup(function, toStrings(args)...)
		all, ok := v.([]Instance)
		if !ok {
			return v, err // a program that embeds the agent may provide its own type
		}
		out := make([]T, 0, len(all))
		for _, i := range all {
			if r.analysis.nodeAddress && i.HostPort != 0 { // the port must be valid at both addresses
				i.Address, i.Port = i.Node.Address, i.HostPort
			} else if i.Unroutable {
				continue
			}
			out = append(out, shape(i))
		}
		return out, nil
	}
}

func asHealthService(i Instance) healthService {
	address := serviceAddress{i.Address, i.Port}
	s := healthService{
		Node: i.Node.Node, NodeID: i.Node.ID, NodeAddress: i.Node.Address, NodeTaggedAddresses: i.Node.TaggedAddresses,
		NodeMeta: i.Node.Meta, ServiceMeta: i.Meta, Address: i.Address, Port: i.Port, ID: i.ID, Name: i.Name,
		Tags: i.Tags, Status: i.Status, Weights: i.Weights, Namespace: i.Namespace, AllocID: i.AllocID,
		ServiceTaggedAddresses: map[string]serviceAddress{"lan_ipv4": address, "wan_ipv4": address},
		Checks:                 []healthCheck{},
	}
	for k, c := range i.Checks {
		s.Checks = append(s.Checks, healthCheck{
			Node: s.Node, CheckID: fmt.Sprintf("%s-%d", i.ID, k), Name: c.Name, Status: c.Status, Type: c.Type,
			ServiceID: i.ID, ServiceName: i.Name, ServiceTags: i.Tags,
		})
	}
	return s
}

func asNomadService(i Instance) nomadService {
	return nomadService{
		ID: i.ID, Name: i.Name, Node: i.Node.ID, Address: i.Address, Port: i.Port, Datacenter: i.Node.Datacenter,
		Tags: i.Tags, JobID: i.JobID, AllocID: i.AllocID, Namespace: i.Namespace, NodeAddress: i.Node.Address,
	}
}

func (r *rendering) node(query ...string) (*catalogNode, error) {
	v, err := r.lookup("node", query...)
	found, ok := v.(NodeServices)
	if !ok {
		return &catalogNode{}, err
	}
	out := &catalogNode{Node: &found.Node}
	for _, i := range found.Instances {
		out.Services = append(out.Services,
			nodeService{ID: i.ID, Service: i.Name, Tags: i.Tags, Meta: i.Meta, Port: i.Port, Address: i.Address})
	}
	return out, nil
}

// groupBy groups a list of services by the keys that one of their fields yields.
func groupBy[F any, K comparable](list any, field string, keys func(F) ([]K, error)) (map[K][]any, error) {
	all, err := elements(list)
	groups := map[K][]any{}
	for _, element := range all {
		var f reflect.Value
		if v := reflect.ValueOf(element); v.Kind() == reflect.Struct {
			f = v.FieldByName(field)
		}
		if !f.IsValid() || f.Type() != reflect.TypeFor[F]() {
			return nil, fmt.Errorf("expected a list of services with the field %s", field)
		}
		value, _ := f.Interface().(F)
		found, err := keys(value)
		if err != nil {
			return nil, err
		}
		for _, key := range found {
			groups[key] = append(groups[key], element)
		}
	}
	return groups, err
}

func byTag(list any) (map[string][]any, error) {
	return groupBy(list, "Tags", func(tags []string) ([]string, error) { return tags, nil })
}

func byPort(list any) (map[int][]any, error) {
	return groupBy(list, "Port", func(port int) ([]int, error) { return []int{port}, nil })
}

var notInGroupName = regexp.MustCompile(`[^\w-]`)

// byMeta groups services by the values of comma-separated meta keys. The suffix "|int" pads a value, so that groups
// sort numerically.
func byMeta(keys string, list any) (map[string][]any, error) {
	return groupBy(list, "ServiceMeta", func(meta map[string]string) ([]string, error) {
		var parts []string
		for key := range strings.SplitSeq(keys, ",") {
			key, numeric := strings.CutSuffix(key, "|int")
			if !numeric {
				parts = append(parts, cmp.Or(meta[key], "_no_"+key+"_"))
				continue
			}
			n, err := strconv.Atoi(cmp.Or(meta[key], "0"))
			if err != nil {
				return nil, fmt.Errorf("the meta value %s=%q is not a number", key, meta[key])
			}
			parts = append(parts, fmt.Sprintf("%05d", n))
		}
		return []string{notInGroupName.ReplaceAllString(strings.Join(parts, "_"), "_")}, nil
	})
}
