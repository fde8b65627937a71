package apiserver

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/images/imagenode"
	"github.com/drover-io/drover/state"
)

// imagesFake stores one image, whose only blob is testBlob.
type imagesFake struct{ a *agent }

const testBlob = "all that the image is"

func testDigest() string { return "sha256:" + strings.Repeat("a", 64) }

func imageName(*matrix) string { return "app:1" }

func imageDigest(*matrix) string { return testDigest() }

func testImage() *state.Image {
	return &state.Image{Digest: testDigest(), MediaType: "x", Names: []string{"docker.io/library/app:1"}, Size: 10,
		Copies: 1}
}

func (h *testCluster) importTestImage() {
	h.t.Helper()
	h.must(state.UpsertImage{Image: testImage()})
	h.must(state.HoldImages{NodeID: "n1", Boot: 1, Digests: []string{testDigest()}})
}

func (f imagesFake) CanImport() bool { return f.a.id != "s3" }

func (f imagesFake) Import(
	_ context.Context, req *api.ImageImportRequest, archive io.Reader,
) (*api.ImageImportResponse, error) {
	data, err := io.ReadAll(archive)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(string(data), "bad") {
		return nil, api.NewError(api.CodeInvalid, "", "it is bad")
	}
	img := testImage()
	img.Source = req.Source
	img.Copies = req.Copies
	img.Size = int64(len(data))
	return &api.ImageImportResponse{NodeID: f.a.id, Images: []*state.Image{img}, Index: 5}, nil
}

type blobFake struct{ *bytes.Reader }

func (blobFake) Close() error { return nil }

func (f imagesFake) OpenBlob(_ context.Context, digest string) (imagenode.Blob, error) {
	if digest != testDigest() {
		return nil, api.NewError(api.CodeNotFound, "", "blob not found")
	}
	return blobFake{bytes.NewReader([]byte(testBlob))}, nil
}

func (f imagesFake) resolve(_ context.Context, images []api.ImageQuestion) []api.ImageAnswer {
	var out []api.ImageAnswer
	for _, q := range images {
		out = append(out, api.ImageAnswer{Image: q.Image, Digest: testDigest()})
	}
	return out
}

func (f imagesFake) ImageOrders(context.Context, *api.ImagePollRequest) (*api.ImagePollResponse, error) {
	return &api.ImagePollResponse{ClusterID: "cluster-1"}, nil
}

func (f imagesFake) HoldImages(context.Context, *api.ImageHoldRequest) (*api.WriteResponse, error) {
	return &api.WriteResponse{Index: 3}, nil
}

func (f imagesFake) AnnounceImage(context.Context, *api.ImageAnnounceRequest) (*api.WriteResponse, error) {
	return &api.WriteResponse{Index: 3}, nil
}

func TestImportIsForwarded(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		n := testNode("n1")
		n.ID = "c1"
		n.Drivers = map[string]state.DriverInfo{"containerd": {Detected: true, Healthy: true}}
		n.PeerAddr = "c1:4647"
		h.must(state.RegisterNode{Node: n})
		for _, c := range []struct{ at, node, want string }{
			{"s1", "", "s1"}, {"s1", "c1", "c1"}, {"s2", "c1", "c1"}, {"c1", "c1", "c1"}, {"c1", "", "c1"},
			{"s3", "", "c1"}, // s3 does not store images
		} {
			res, err := h.client(c.at).ImportImage(t.Context(),
				api.ImageImportRequest{NodeID: c.node, Name: "app:1", Source: "a b.tar", Copies: 2},
				io.MultiReader(strings.NewReader("some "), strings.NewReader("bytes")), -1)
			if err != nil || res.NodeID != c.want || res.Images[0].Size != 10 || res.Images[0].Source != "a b.tar" ||
				res.Images[0].Copies != 2 {
				t.Errorf("at %s for %q: %+v, %v; want it at %s", c.at, c.node, res, err, c.want)
			}
		}
		_, err := h.client("s1").ImportImage(t.Context(), api.ImageImportRequest{NodeID: "nobody"},
			strings.NewReader("x"), 1)
		wantCode(t, err, api.CodeNotFound)
		_, err = h.client("s3").ImportImage(t.Context(), api.ImageImportRequest{NodeID: "s3"}, strings.NewReader("x"),
			1)
		wantCode(t, err, api.CodeUnavailable)
		bad := append([]byte("bad"), make([]byte, 8<<20)...)
		for _, at := range []string{"s1", "s3"} { // the body is drained, so that the response arrives
			_, err = h.client(at).ImportImage(t.Context(), api.ImageImportRequest{}, bytes.NewReader(bad),
				int64(len(bad)))
			wantCode(t, err, api.CodeInvalid)
		}
		_, err = h.client("s1").ImportImage(t.Context(), api.ImageImportRequest{}, strings.NewReader(""), 0)
		wantCode(t, err, api.CodeInvalid)
	})
}

func TestBlobRangeRequests(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		c := h.peerClient("c1", "s1")
		for _, from := range []int64{0, 4, int64(len(testBlob)) - 1} {
			body, err := c.ReadImageBlob(t.Context(), testDigest(), from)
			if err != nil {
				t.Fatal(err)
			}
			data, err := io.ReadAll(body)
			if err := errors.Join(err, body.Close()); err != nil || string(data) != testBlob[from:] {
				t.Errorf("from %d: %q, %v", from, data, err)
			}
		}
		_, err := c.ReadImageBlob(t.Context(), "sha256:"+strings.Repeat("b", 64), 0)
		wantCode(t, err, api.CodeNotFound)
		for _, path := range []string{"..%2F..%2Fetc%2Fpasswd", "sha256:" + strings.Repeat("A", 64), "sha256:aa"} {
			res, data := h.raw("c1:4647", http.MethodGet, "/v1/node-protocol/images/blob/"+path,
				http.Header{api.HeaderNodeID: {"s1"}}, nil)
			expectError(t, res, data, api.CodeInvalid)
		}
	})
}

func TestTagsBecomeDigests(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.importTestImage2()
		c := h.client("s2")
		job := testJob("web", 1)
		task := &job.TaskGroups[0].Tasks[0]
		task.Driver = "docker"
		task.Config = map[string]any{"image": "app:1"}
		pinned := "app:1@" + testDigest()
		stored := func() string {
			v, _, err := c.Job(t.Context(), "web", api.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}
			return v.TaskGroups[0].Tasks[0].Config["image"].(string)
		}
		plan, err := c.PlanJobAs(t.Context(), &api.JobPlanRequest{Job: job}, api.QueryOptions{})
		if err != nil || len(plan.Pins) != 1 || plan.Pins[0] != (api.ImagePin{TaskGroup: "web", Task: "server",
			Image: "app:1", Digest: testDigest(), Imported: true}) {
			t.Errorf("plan %+v, %v", plan, err)
		}
		res, err := c.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
		if err != nil || len(res.Pins) != 1 || stored() != pinned {
			t.Errorf("registered %+v, %v: %s", res, err, stored())
		}
		if res, err = c.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: job}, api.WriteOptions{}); err != nil ||
			res.Changed {
			t.Errorf("the same again: %+v, %v", res, err)
		}
		moved := testImage()
		moved.Digest = "sha256:" + strings.Repeat("b", 64)
		h.must(state.UpsertImage{Image: moved})
		if res, err = c.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: job}, api.WriteOptions{}); err != nil ||
			!res.Changed || stored() != "app:1@"+moved.Digest {
			t.Errorf("after the tag moved: %+v, %v: %s", res, err, stored())
		}
		if _, err = c.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: job, Pin: api.PinOff},
			api.WriteOptions{}); err != nil || stored() != "app:1" {
			t.Errorf("unpinned: %v: %s", err, stored())
		}
		task.Config["image"] = "redis"
		if res, err = c.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: job}, api.WriteOptions{}); err != nil ||
			res.Pins != nil || stored() != "redis" {
			t.Errorf("an image of a registry: %+v, %v: %s", res, err, stored())
		}
		_, err = c.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: job, Pin: api.PinRequired}, api.WriteOptions{})
		wantCode(t, err, api.CodeInvalid)
		_, err = c.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: job, Pin: "maybe"}, api.WriteOptions{})
		wantCode(t, err, api.CodeInvalid)
	})
}

func (h *testCluster) importTestImage2() {
	h.must(state.RegisterNode{Node: testNode("n1")})
	h.importTestImage()
}

func TestPinImages(t *testing.T) {
	job := testJob("web", 1)
	g := &job.TaskGroups[0]
	base := g.Tasks[0]
	g.Tasks = nil
	for _, image := range []string{"app", "host:5000/a/b", "app:1", "app:1@" + testDigest(), "file:///x.tar",
		"app:${meta.v}", "Not A Name", "https://host/a:1", "docker://app",
		"https://host/a@" + testDigest()} {
		task := base
		task.Config = map[string]any{"image": image}
		g.Tasks = append(g.Tasks, task)
	}
	g.Tasks = append(g.Tasks, base) // without an image
	api.PinImages(job, func(string, *state.Task) (string, bool) { return testDigest(), false })
	var got []string
	for _, task := range g.Tasks {
		text, _ := task.Config["image"].(string)
		got = append(got, strings.ReplaceAll(text, testDigest(), "D"))
	}
	want := []string{"app:latest@D", "host:5000/a/b:latest@D", "app:1@D", "app:1@D", "file:///x.tar", "app:${meta.v}",
		"Not A Name", "host/a:1@D", "app:latest@D", "host/a@D", ""}
	if !slices.Equal(got, want) {
		t.Errorf("pinned %v, want %v", got, want)
	}
}

func TestImagesAreListed(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.importTestImage2()
		c := h.client("c1")
		items, meta, err := c.Images(t.Context(), api.QueryOptions{})
		if err != nil || len(items) != 1 || items[0].Live != 1 || items[0].Holders != 1 {
			t.Fatalf("%+v, %v", items, err)
		}
		for _, ref := range []string{"app:1", "app", testDigest(), "sha256:aaa", "aaaa", "docker.io/library/app:1"} {
			v, err := c.FindImage(t.Context(), ref, api.QueryOptions{})
			if err != nil || v.Digest != testDigest() || v.HolderNodes[0].Name != "name-n1" {
				t.Errorf("%s: %+v, %v", ref, v, err)
			}
		}
		if _, err := c.FindImage(t.Context(), "bpp", api.QueryOptions{}); !errors.Is(err, api.ErrNotFound) {
			t.Error(err)
		}
		if _, err := c.RemoveImage(t.Context(), "app:1", false, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		items, _, err = c.Images(t.Context(), api.QueryOptions{Index: meta.Index})
		if err != nil || len(items) != 0 {
			t.Errorf("after it was removed: %+v, %v", items, err)
		}
	})
}

func (imagesFake) Restore(_ context.Context, _ string, archive io.Reader) error {
	_, err := io.Copy(io.Discard, archive)
	return err
}

// giveOlderBuild pins the job "web" to a digest that the registry has replaced.
func giveOlderBuild(m *matrix) { olderBuildUpdate(m) }

// olderBuildUpdate is like giveOlderBuild, and returns the request that updates the job.
func olderBuildUpdate(m *matrix) any {
	m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
	job := testJob("web", 1)
	task := &job.TaskGroups[0].Tasks[0]
	task.Driver, task.Config = "docker", map[string]any{"image": "example.com/web:1@sha256:" + strings.Repeat("0", 64)}
	stored := m.h.must(state.RegisterJob{Job: job}).(state.RegisterJobResult)

	pin := api.ImagePin{TaskGroup: "web", Task: "server", Image: "example.com/web:1", Digest: testDigest()}
	return api.JobUpdateRequest{JobID: "web", JobModifyIndex: stored.JobModifyIndex, Pins: []api.ImagePin{pin}}
}
