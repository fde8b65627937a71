package state

import "testing"

func TestAdoptionLastsAsLongAsTheTemplate(t *testing.T) {
	h := newTestStore(t).raise()
	plain := podsWith("v1", "81")
	group(plain).Pod = nil
	h.job(plain)

	for _, version := range []string{"v1", "v2", "v1"} {
		j := h.job(podsWith(version, "81"))
		run := &Job{Namespace: j.Namespace, ParentID: j.ID}
		run.AdoptedPods = h.snap().adoptedPods(nil, run)

		if want := version == "v1"; j.IsAdopted(group(j)) != want || run.IsAdopted(group(j)) != want {
			t.Errorf("version %d and its runs: want adopted: %t", j.Version, want)
		}
	}

	if j := newTestStore(t).raise().job(podsWith("v1", "81")); j.IsAdopted(group(j)) {
		t.Error("a new job is adopted")
	}
}

func TestServicesApplyToAllocationsWithoutPodBlock(t *testing.T) {
	for want, next := range map[int]Service{82: tagBlock("82"), 81: selecting("82", ServiceSelector{Port: "http"})} {
		h := newTestStore(t).raise()
		h.node("n1")
		plain := podsWith("v1", "81", tagBlock("81"))
		group(plain).Pod = nil
		h.reportCheck(h.place(h.job(plain), 0, "n1", 20001, 20011), 1, TaskRunning, "")
		h.job(podsWith("v2", "82", next))

		if got := h.shopService().Endpoints; len(got) != 1 || got[0].Port != want {
			t.Errorf("got %+v, want port %d", got, want)
		}
	}
}

func TestAdoptedPodKeepsItsHostName(t *testing.T) {
	spec := func(pod *Pod) *Job {
		j := podsWith("v1", "81", tagBlock("81"))
		g := group(j)
		g.Pod, g.Services[0].Headless, g.Networks[0].Hostname = pod, true, "a"
		return j
	}

	h := newTestStore(t).raise()
	h.node("n1")
	h.reportCheck(h.place(h.job(spec(nil)), 0, "n1", 20001, 20011), 1, TaskRunning, "")
	h.job(spec(&Pod{TemplateHash: "v1"}))

	if got := h.shopService().Endpoints; len(got) != 1 || got[0].Hostname != "a" {
		t.Errorf("got %+v", got)
	}
}
