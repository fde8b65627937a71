package network

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

var rewrite = flag.Bool("rewrite", false, "update the golden files")

var nodeOne = Config{Range: netip.MustParsePrefix(state.DefaultPodRange), Number: 1,
	HostIP: netip.MustParseAddr("192.168.0.1"), MTU: 1500}

// TestDesiredState runs the script in testdata/desired.txt. Most lines describe the cluster, "want" computes the
// desired state, and lines that start with "> " are the expected output. `go test ./network -run TestDesiredState
// -rewrite` updates them.
func TestDesiredState(t *testing.T) {
	const file = "testdata/desired.txt"
	script, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	var table state.NetTable
	var pods []Pod
	for line := range strings.Lines(string(script)) {
		if strings.HasPrefix(line, "> ") {
			continue
		}
		out.WriteString(line)
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		switch words[0] {
		case "new":
			table, pods = state.NetTable{}, nil
		case "node":
			table.Nodes = append(table.Nodes, state.NetNode{Number: atoi(t, words[1]),
				HostIP: netip.MustParseAddr(words[2])})
		case "service":
			table.Services = append(table.Services, state.NetService{Name: words[1], Number: len(table.Services) + 1,
				Sticky: slices.Contains(words, "sticky")})
		case "endpoint": // NODE SLOT LISTEN PORT [WEIGHT]
			e := state.Endpoint{Node: atoi(t, words[1]), Slot: atoi(t, words[2]), Listen: atoi(t, words[3]),
				Port: atoi(t, words[4])}
			if len(words) > 5 {
				e.Weight = atoi(t, words[5])
			}
			s := &table.Services[len(table.Services)-1]
			s.Endpoints = append(s.Endpoints, e)
		case "other": // NODE SLOT
			s := &table.Services[len(table.Services)-1]
			s.Others = append(s.Others, state.NetPod{Node: atoi(t, words[1]), Slot: atoi(t, words[2])})
		case "callers": // SERVICE…, for the previous pod
			c := new(state.Callers)
			for _, name := range words[1:] {
				if name == state.AllowIngress {
					c.Outside = true
				} else {
					c.Services = append(c.Services, state.ServiceKey{Name: name})
				}
			}
			pods[len(pods)-1].Callers = c
		case "pod": // SLOT [PORT=SERVICE]… [HOSTPORT:TO[@HOSTIP]]…
			p := Pod{Slot: atoi(t, words[1])}
			for _, w := range words[2:] {
				if port, service, upstream := strings.Cut(w, "="); upstream {
					p.Upstreams = append(p.Upstreams, Upstream{atoi(t, port), state.ServiceKey{Name: service}})
					continue
				}
				port, ip, _ := strings.Cut(w, "@")
				from, to, _ := strings.Cut(port, ":")
				p.Ports = append(p.Ports, state.AllocPort{HostIP: ip, HostPort: atoi(t, from), To: atoi(t, to)})
			}
			pods = append(pods, p)
		case "want":
			printDesired(&out, computeDesired(nodeOne, &table, pods))
		default:
			t.Fatalf("unknown command %q", line)
		}
	}
	if *rewrite {
		if err := os.WriteFile(file, out.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if !bytes.Equal(out.Bytes(), script) {
		t.Errorf("the output differs (accept with -rewrite):\n%s", out.Bytes())
	}
}

func atoi(t *testing.T, s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func printDesired(out *bytes.Buffer, w desiredState) {
	for _, from := range slices.SortedFunc(maps.Keys(w.services), func(a, b hostPort) int {
		return strings.Compare(a.String(), b.String())
	}) {
		b := w.services[from]
		fmt.Fprintf(out, "> %s forwards to", from)
		if !b.sticky {
			fmt.Fprintf(out, " %s\n", strings.Trim(fmt.Sprint(b.slots), "[]"))
			continue
		}
		count := map[hostPort]int{}
		for _, e := range b.slots {
			count[e]++
		}
		for _, e := range slices.SortedFunc(maps.Keys(count), func(a, b hostPort) int {
			return strings.Compare(a.String(), b.String())
		}) {
			fmt.Fprintf(out, " %s for %d of %d clients", e, count[e], len(b.slots))
		}
		out.WriteString("\n")
	}
	for _, set := range slices.Sorted(maps.Keys(w.sets)) {
		fmt.Fprintf(out, "> %s %v\n", set, w.sets[set])
	}
}

func TestShares(t *testing.T) {
	for _, c := range []struct{ weights, want []int }{
		{[]int{1, 1, 1}, []int{1, 1, 1}},
		{[]int{10, 30}, []int{1, 3}},
		{[]int{95, 5}, []int{19, 1}},
		{[]int{100_000, 99_999, 1}, []int{512, 512, 1}},
	} {
		if got := shares(c.weights); !slices.Equal(got, c.want) {
			t.Errorf("shares of %v: %v, want %v", c.weights, got, c.want)
		}
	}
}

// A new endpoint gets a fair share of the slots, and no other slot changes its endpoint.
func TestStickyClientsStay(t *testing.T) {
	var endpoints []hostPort
	for i := range 40 {
		endpoints = append(endpoints, hostPort{[4]byte{10, 64, 2, byte(i)}, 80})
		if i == 0 {
			continue
		}
		before, after := stickySlots(endpoints[:i]), stickySlots(endpoints)
		if len(before) != len(after) {
			continue // the number of slots has grown
		}
		moved, n := 0, len(endpoints)
		for slot := range after {
			if before[slot] != after[slot] {
				moved++
				if after[slot] != endpoints[i] {
					t.Fatalf("%d endpoints: slot %d went from %s to %s, not to the new one", n, slot, before[slot],
						after[slot])
				}
			}
		}
		if share := float64(moved*n) / float64(len(after)); share < 0.3 || share > 2 {
			t.Errorf("%d endpoints: the new one got %.2f times its fair share", n, share)
		}
	}
}

func TestStableOrder(t *testing.T) {
	e := func(i int) hostPort { return hostPort{port: uint16(i)} }
	have := []hostPort{e(1), e(2), e(3), e(4), e(4)}
	for _, c := range []struct{ slots, want []hostPort }{
		{[]hostPort{e(1), e(3), e(4), e(4)}, []hostPort{e(1), e(4), e(3), e(4)}},
		{[]hostPort{e(1), e(2), e(3), e(4)}, []hostPort{e(1), e(2), e(3), e(4)}},
		{[]hostPort{e(0), e(1), e(2), e(3), e(4), e(4)}, []hostPort{e(1), e(2), e(3), e(4), e(4), e(0)}},
		{nil, []hostPort{}},
	} {
		if got := (backends{slots: c.slots}).stableOrder(have); !slices.Equal(got, c.want) {
			t.Errorf("%v after %v: %v, want %v", c.slots, have, got, c.want)
		}
	}
}
