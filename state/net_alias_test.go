package state

import (
	"fmt"
	"testing"
)

func TestAliasesFollowAllocations(t *testing.T) {
	j := served("shop", 2)
	group(j).Networks[0].Mode, group(j).Services[0].Aliases = NetworkBridge, []string{"my_db"}
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 3})
	h.mustFail(RegisterJob{Job: j}, ErrLevel)
	h.mustFail(ApplyJobs{Jobs: []AppliedJob{{Job: j}}}, ErrLevel)
	h.must(RaiseLevel{Term: testTerm, Level: 4})
	h.must(RegisterNode{Node: podNode("n1")})
	j = h.job(j)

	var last NetService
	want := func(text string) {
		t.Helper()
		v, _ := h.snap().NetService(h.snap().ServiceName("default", "shop"), nil)
		if got := fmt.Sprint(v.Aliases); got != text || v.Equal(&last) {
			t.Errorf("aliases = %s, want %s and a change", got, text)
		}
		last = v
		v.Aliases = nil
		if v.Digest() != last.Digest() {
			t.Error("the digest that agents of level 3 compute covers aliases")
		}
	}
	want("[{shop [my_db] [] [] [] <nil>}]")
	first := h.place(j, 0, "n1", 20001)
	h.place(j, 1, "n1", 20002)
	want("[{shop [my_db] [] [{1 1} {1 2}] [] <nil>}]")
	h.reportCheck(first, 1, TaskRunning, CheckPassing)
	want("[{shop [my_db] [{1 1}] [{1 2}] [] <nil>}]")
}

// TestServiceAtUnpublishedPort checks that a numeric port is advertised at the address of the task's network.
func TestServiceAtUnpublishedPort(t *testing.T) {
	g := groupWithMode(NetworkHost, containerTask("c", "network_mode", "bridge"), Task{Name: "p", Driver: "exec"})
	node := &Node{Number: 1, HostIP: "192.0.2.1"}
	for task, want := range map[string]string{"c": "10.64.2.7 6379 7", "p": "192.0.2.1 6379 0"} {
		o := Offer{Alloc: &Alloc{Slot: 7}, Group: &g, Service: &Service{PortLabel: "6379", TaskName: task}}
		ip, port := o.advertisedAddress(node, "10.64.2.7")
		if got := fmt.Sprint(ip, " ", port, " ", o.endpoint(node).Slot); got != want {
			t.Errorf("task %s: address, port and slot are %s, want %s", task, got, want)
		}
	}
}
