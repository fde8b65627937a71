package agenttest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/state"
)

// pipeline creates some namespaces, and returns a token with ci@shop.
func (c *workerCluster) pipeline() string {
	c.denyAnonymous()
	for _, name := range []string{"shop", "bank", "a-b", "a_b"} {
		if _, err := c.root.PutNamespace(c.t.Context(), &state.Namespace{Name: name}, api.WriteOptions{}); err != nil {
			c.t.Fatal(err)
		}
	}
	token, err := c.root.CreateACLToken(c.t.Context(), &api.ACLTokenRequest{Policies: []string{"ci@shop", "ci@a_b"}})
	if err != nil {
		c.t.Fatal(err)
	}
	return token.SecretID
}

func importAs(t *testing.T, cl *api.Client, name, node string) (*api.ImageImportResponse, error) {
	return cl.ImportImage(t.Context(), api.ImageImportRequest{Name: name, NodeID: node}, archive(name+".", 1000), 1000)
}

func TestPipelineImportsIntoItsShare(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		token, ctx := c.pipeline(), t.Context()
		var own []*state.Image
		for _, at := range []*Node{c.leader, c.follower, c.victim} {
			for _, node := range []string{"", c.thief.ID()} {
				res, err := importAs(t, c.userOf(at, token), fmt.Sprint("drover.local/shop/app:", len(own)), node)
				if err != nil || res.Images[0].Source != "imported by namespace shop" {
					t.Fatalf("at %s for %q: got %+v, %v", at.Name, node, res, err)
				}
				own = append(own, res.Images[0])
			}
		}

		ci := c.userOf(c.victim, token)
		tooLarge := []imageimport.Layer{{Size: imageimport.DefaultLimit - 5000}}
		_, err := ci.StoredImageLayers(ctx, api.ImageImportRequest{Name: "drover.local/shop/app:9"}, tooLarge)
		if !errors.Is(err, api.ErrTooLarge) {
			t.Errorf("ask about a large image: got %v, want %v", err, api.ErrTooLarge)
		}

		other, err := importAs(t, c.root, "drover.local/bank/app:1", "")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for _, at := range []*Node{c.leader, c.follower} {
			_, _, _ = at.Root().Images(ctx, api.QueryOptions{Stale: true}) // fills the cache
			list, _, err := c.userOf(at, token).Images(ctx, api.QueryOptions{Stale: true})
			if err != nil || len(list) != len(own) {
				t.Errorf("got %d images and %v, want %d", len(list), err, len(own))
			}
		}

		for ref, want := range map[string]error{
			other.Images[0].Digest: api.ErrForbidden, "drover.local/bank/app:1": api.ErrForbidden,
			"drover.local/bank/none": api.ErrForbidden, own[0].Digest: nil, own[1].Names[0]: nil,
		} {
			_, _, readErr := ci.Image(ctx, ref, api.QueryOptions{})
			_, forceErr := ci.RemoveImage(ctx, ref, true, api.WriteOptions{})
			_, err := ci.RemoveImage(ctx, ref, false, api.WriteOptions{})
			if !errors.Is(readErr, want) || !errors.Is(err, want) || !errors.Is(forceErr, api.ErrForbidden) {
				t.Errorf("%s: read: %v; remove: %v; by force: %v; want %v", ref, readErr, err, forceErr, want)
			}
		}
	})
}

func TestPipelineCannotTakeOtherNames(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		token := c.pipeline()
		privileged := imageJob("admin", 0, "drover.local/shop/admin:1")
		privileged.Namespace = "shop"
		c.runAsRoot(privileged, 0)

		time.Sleep(time.Second)

		shop := []state.NamespaceRule{{Name: "shop", Access: state.AccessWrite}}
		denied := c.tokenFor(&state.ACLPolicy{Name: "d", Image: state.AccessDeny, Namespaces: shop})
		for name, token := range map[string]string{
			"": token, "nginx": token, "drover.local/bank/app": token, "drover.local/new/app": token,
			"drover.local/shop/../bank/app": token, "drover.local/a_b/app": token, "drover.local/shop/admin:1": token,
			"drover.local/shop/app": denied,
		} {
			cl := c.userOf(c.victim, token)
			_, askErr := cl.StoredImageLayers(t.Context(), api.ImageImportRequest{Name: name}, nil)
			_, err := importAs(t, cl, name, "")
			if !errors.Is(askErr, api.ErrForbidden) || !errors.Is(err, api.ErrForbidden) {
				t.Errorf("%q: got %v and %v, want %v", name, askErr, err, api.ErrForbidden)
			}
		}
	})
}

func TestPrivilegedJobWarnsOfPipelinesImage(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		shared, err := importAs(t, c.userOf(c.leader, c.pipeline()), "drover.local/shop/a:1", "")
		_, rootErr := importAs(t, c.root, "drover.local/shop/b:1", "")
		if err := errors.Join(err, rootErr); err != nil {
			t.Fatal(err)
		}

		for image, want := range map[string]bool{
			"drover.local/shop/a:1": true, "x:1@" + shared.Images[0].Digest: true, "drover.local/shop/b:1": false,
		} {
			req := &api.JobRegisterRequest{Job: imageJob("admin", 0, image)}
			req.Job.Namespace = "shop"
			res, err := c.root.RegisterJob(t.Context(), req, api.WriteOptions{})
			if err != nil || strings.Contains(fmt.Sprint(res.Warnings), `of namespace "shop"`) != want {
				t.Errorf("%s: got %+v and %v, want a warning: %t", image, res, err, want)
			}
		}
	})
}

func TestOtherNamespaceCannotRunImport(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		const name = "drover.local/shop/app:1"
		res, err := importAs(t, c.userOf(c.leader, c.pipeline()), name, "")
		if err != nil {
			t.Fatal(err)
		}
		own := imageJob("app", 1, name)
		own.Namespace = "shop"
		c.runAsRoot(own, 1)

		digest := res.Images[0].Digest
		for _, image := range []string{name, "drover.local/shop/later:1", digest, "drover.local/default/x@" + digest} {
			req := &api.JobRegisterRequest{Job: imageJob("look", 1, image)}
			if _, err := c.root.RegisterJob(t.Context(), req, api.WriteOptions{}); !errors.Is(err, api.ErrForbidden) {
				t.Errorf("%s: got %v, want %v", image, err, api.ErrForbidden)
			}
		}

		// Only the node knows what an interpolated name refers to.
		j := imageJob("look", 1, "${NOMAD_META_image}")
		j.Meta = map[string]string{"image": name + "@" + digest}
		c.runAsRoot(j, 0)
		c.Eventually(time.Minute, func() error {
			all, _, err := c.root.JobAllocations(t.Context(), j.ID, api.QueryOptions{})
			if text := fmt.Sprintf("%+v", all); !strings.Contains(text, "belongs to another namespace") {
				return fmt.Errorf("got %s: %w", text, err)
			}
			return nil
		})
	})
}

func TestRecentImportsAreNotUnused(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		wantUnused := func(age time.Duration, want int) {
			t.Helper()
			if got, err := c.root.UnusedImagesOlderThan(t.Context(), age, api.QueryOptions{}); len(got) != want {
				t.Errorf("older than %s: got %d images and %v, want %d", age, len(got), err, want)
			}
		}

		for range 2 { // importing it again counts too
			if _, err := importAs(t, c.root, "app:1", ""); err != nil {
				t.Fatal(err)
			}
			wantUnused(0, 1)
			wantUnused(5*time.Second, 0)
			time.Sleep(6 * time.Second)
			wantUnused(5*time.Second, 1)
		}
	})
}

// deployBuild imports an image into the share of shop, and registers a job with it. It returns the digest.
func (c *workerCluster) deployBuild(ci *api.Client, name string) string {
	c.t.Helper()
	res, err := ci.ImportImage(c.t.Context(), api.ImageImportRequest{Name: name}, archive(name, 1000), 1000)
	if err != nil {
		c.t.Fatal(err)
	}
	job := imageJob("web", 0, name+"@"+res.Images[0].Digest)
	job.Namespace = "shop"
	c.runAsRoot(job, 0)
	return res.Images[0].Digest
}

func TestRevertToRemovedImageIsRefused(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		ci := c.userOf(c.leader, c.pipeline())
		for i := range 3 {
			c.deployBuild(ci, fmt.Sprint("drover.local/shop/web:", i))
		}
		if _, err := ci.RemoveImage(t.Context(), "drover.local/shop/web:0", false, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}

		shop := api.WriteOptions{Namespace: "shop"}
		_, err := c.root.RevertJob(t.Context(), "web", 0, nil, shop)
		if !errors.Is(err, api.ErrConflict) {
			t.Errorf("got %v, want %v", err, api.ErrConflict)
		}
		if _, err := c.root.RevertJob(t.Context(), "web", 1, new(uint64(2)), shop); err != nil {
			t.Error(err)
		}
	})
}
