package apiserver

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/appview"
	"github.com/drover-io/drover/state"
)

func getAs[T any](h *testCluster, token, path string) (out T, header http.Header) {
	h.t.Helper()
	res, data := h.raw("s1:4646", http.MethodGet, path, http.Header{api.TokenHeader: {token}}, nil)
	if res.StatusCode != http.StatusOK {
		h.t.Fatalf("%s: %s: %s", path, res.Status, data)
	}
	h.check(json.Unmarshal(data, &out))
	return out, res.Header
}

func (h *testCluster) application(id string) appview.ApplicationView {
	h.t.Helper()
	app, _ := getAs[appview.ApplicationView](h, "management", "/v1/application/"+url.PathEscape(id))
	return app
}

// expectApplications checks the IDs in a list.
func (h *testCluster) expectApplications(token, query, want string) []appview.ApplicationListItem {
	h.t.Helper()
	list, _ := getAs[[]appview.ApplicationListItem](h, token, "/v1/applications?namespace=*&"+query)
	var ids []string
	for _, app := range list {
		ids = append(ids, app.ID)
	}
	if got := strings.Join(ids, " "); got != want {
		h.t.Errorf("%s with %q: got %q, want %q", token, query, got, want)
	}
	return list
}

func (h *testCluster) applyStack(name string, jobs ...*state.Job) {
	h.t.Helper()
	cmd := state.ApplyJobs{Namespace: "default", Stack: name}
	for _, j := range jobs {
		cmd.Jobs = append(cmd.Jobs, state.AppliedJob{Job: j})
	}
	h.must(cmd)
}

func servedJob(id, host string) *state.Job {
	j := testJob(id, 1)
	j.TaskGroups[0].Tasks[0].Config = map[string]any{"image": "example/" + id + "-image:1"}
	j.TaskGroups[0].Services = []state.Service{
		{Name: id, PortLabel: "80", Ingress: &state.Ingress{Hosts: []string{host}}},
	}
	return j
}

func TestApplicationsGroupJobs(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.applyStack("shop", testJob("web", 1), testJob("db", 1), testJob("old", 1))
		nightly := testJob("nightly", 1)
		nightly.Type = state.JobTypeBatch
		nightly.ParameterizedJob = &state.ParameterizedJob{Payload: state.PayloadOptional}
		for _, j := range []*state.Job{testJob("shop", 1), testJob("job:shop", 1), nightly} {
			h.must(state.RegisterJob{Job: j})
		}
		const run = "nightly/dispatch-1-0123abcd"
		h.must(state.DispatchJob{Namespace: "default", JobID: "nightly", RunID: run})
		h.expectApplications("viewer", "", "job:job:shop nightly job:shop shop")

		for id, want := range map[string]string{
			"shop": "shop [db old web]", "web": "shop [db old web]", "job:db": "shop [db old web]",
			"job:shop": "job:shop [shop]", "job:job:shop": "job:job:shop [job:shop]", run: "nightly [nightly]",
		} {
			if app := h.application(id); fmt.Sprint(app.ID, " ", app.Jobs) != want {
				t.Errorf("%s selects %s with %v, want %s", id, app.ID, app.Jobs, want)
			}
		}

		// A job that an apply has stopped is no longer part of the stack, unlike one that a user has stopped.
		snap := h.agents["s1"].store.Snapshot()
		h.must(state.ApplyJobs{
			Namespace: "default", Stack: "shop", StackModifyIndex: snap.Stack("default", "shop").ModifyIndex,
			Stops: []state.JobAt{
				{Namespace: "default", ID: "old", JobModifyIndex: snap.Job("default", "old").JobModifyIndex},
			},
		})
		h.must(state.StopJob{Namespace: "default", JobID: "db"})
		if app := h.application("shop"); fmt.Sprintln(app.Jobs, *app.Release, app.StateJob) != "[db web] 1 web\n" {
			t.Errorf("after pruning: %+v", app)
		}
	})
}

func TestApplicationListIsSortedAndSearched(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.applyStack("shop", servedJob("web", "store.example.com"), testJob("db", 1))
		for _, id := range []string{"archive", "app-10", "app-9"} {
			h.must(state.RegisterJob{Job: testJob(id, 1)})
		}
		h.must(state.StopJob{Namespace: "default", JobID: "archive"})

		const all = "app-9 app-10 shop archive"
		for query, want := range map[string]string{
			"": all, "search=EFAUL": all, "sort=-Name": "shop archive app-10 app-9", "prefix=app": "app-9 app-10",
			"per_page=2&next_token=1": "app-10 shop", "filter=" + url.QueryEscape(`"db" in Jobs`): "shop",
			"search=hop": "shop", "search=db": "shop", "search=Store.ex": "shop", "search=web-image": "shop",
			"search=host": "",
		} {
			h.expectApplications("viewer", query, want)
		}

		_, header := getAs[[]appview.ApplicationListItem](h, "viewer", "/v1/applications?per_page=1")
		if total := header.Get(api.HeaderTotal); total != "4" {
			t.Errorf("got the total %q", total)
		}

		res, data := h.raw("s1:4646", http.MethodGet, "/v1/applications?search="+strings.Repeat("a", 254),
			http.Header{api.TokenHeader: {"viewer"}}, nil)
		expectError(t, res, data, api.CodeInvalid)
	})
}

func TestListsHideWhatNeedsReadJob(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.must(state.By{Actor: "ci", Command: state.RegisterJob{Job: servedJob("web", "store.example.com")}})
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "lister", Namespaces: []state.NamespaceRule{
			{Name: "*", Capabilities: []string{string(api.CapListJobs)}}}}})
		h.token("lister")

		// The viewer's response is cached first.
		if app := h.expectApplications("viewer", "", "web")[0]; app.DeployedBy != "ci" || len(app.Routes) == 0 {
			t.Errorf("the viewer gets %+v", app)
		}
		if app := h.expectApplications("lister", "", "web")[0]; app.DeployedBy != "" || app.Routes != nil {
			t.Errorf("the lister gets %+v", app)
		}
		for _, token := range []string{"viewer", "lister"} {
			jobs, _ := getAs[[]api.JobListItem](h, token, "/v1/jobs?details=true")
			if hasDetails := jobs[0].Images != nil; hasDetails != (token == "viewer") {
				t.Errorf("the %s gets %+v", token, jobs[0])
			}
		}

		h.expectApplications("lister", "search=store", "")
		h.expectApplications("lister", "search=web-image", "")
		h.expectApplications("elsewhere", "", "")
	})
}

func TestApplicationOrigins(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		digest := "sha256:" + strings.Repeat("a", 64)
		for from, want := range map[state.ReleaseOrigin]appview.ApplicationOrigin{
			state.FromDeploy: appview.FromDeploy, state.FromCompose: appview.FromCompose,
			state.FromConverted: appview.FromJobFile, state.FromJobFile: appview.FromJobFile,
			state.FromManifests: appview.FromKubernetes,
		} {
			j := testJob("web", 1)
			j.TaskGroups[0].Tasks[0].Config = map[string]any{"image": "web:1@" + digest}
			j.Meta = map[string]string{"origin": string(from)}
			build := state.Build{Digest: state.ShortDigest(digest), Commit: strings.Repeat("c", 40)}
			h.must(state.RegisterJob{Job: j, Release: &state.Release{Origin: from, Builds: []state.Build{build}}})

			j = new(*j)
			j.Priority++
			h.must(state.RegisterJob{Job: j}) // a version without a record
			if app := h.application("web"); app.Origin != want || app.Commit != "ccccccc" {
				t.Errorf("%q: got %s at commit %q, want %s", from, app.Origin, app.Commit, want)
			}

			h.must(state.RegisterJob{Job: servedJob("web", "a.test")})
			if app := h.application("web"); app.Commit != "" {
				t.Errorf("an image that was not built has the commit %q", app.Commit)
			}
		}
	})
}

func TestApplicationThatFollowsGit(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.follow()
		expect := func(want string) {
			t.Helper()
			app := h.application("site")
			if got := fmt.Sprintf("%s %s %q", app.State, app.SourceStatus, app.Commit); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			if app.Origin != appview.FromGit || (app.Release == nil) != (len(app.Jobs) == 0) {
				t.Errorf("got %+v", app)
			}
		}
		index := h.agents["s1"].store.Snapshot().StackSource("default", "site").SettingsIndex
		record := func(run *state.SourceRun, failure *state.SourceFailure) {
			h.must(state.RecordStackSource{Term: testTerm, Namespace: "default", Name: "site", SettingsIndex: index,
				Run: run, Failure: failure, Time: time.Now().UnixNano()})
		}
		unreachable := &state.SourceFailure{Since: time.Now().UnixNano(), Error: "unreachable"}

		expect(`starting waiting ""`)
		record(nil, unreachable)
		expect(`failing retrying ""`)

		h.must(state.ApplyJobs{
			Namespace: "default", Stack: "site", Jobs: []state.AppliedJob{{Job: testJob("web", 1)}},
			Source: &state.SourceApply{
				Term: testTerm, SettingsIndex: index, Run: state.SourceRun{ID: "1", Commit: "aaaaaaaaaa"},
			},
		})
		record(nil, unreachable)
		expect(`running retrying "aaaaaaa"`)
		h.advance(11 * time.Minute)
		record(nil, unreachable)
		expect(`failing retrying "aaaaaaa"`)

		record(&state.SourceRun{ID: "2", Commit: "bbbbbbbbbb", Error: "invalid"}, nil)
		expect(`failing rejected "aaaaaaa"`)
	})
}

func TestApplicationNamesItsProcessesAndVolumes(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		var jobs []*state.Job
		for _, id := range []string{"a", "b"} {
			j := testJob(id, 1)
			g := testJob(id, 1).TaskGroups[0]
			g.Name = "db-" + id
			g.Volumes = map[string]state.VolumeRequest{
				"v": {Name: "v", Type: "host", Source: "data", ReadOnly: id == "b"},
			}
			g.Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: "v", Destination: "/" + id}}
			j.TaskGroups = append(j.TaskGroups, g)
			jobs = append(jobs, j)
		}
		h.applyStack("shop", append(jobs, testJob("cache", 1))...)

		app := h.application("shop")
		var names []string
		for _, p := range app.Processes {
			names = append(names, p.Name)
		}
		const want = "[a/web db-a b/web db-b cache] [{data host false [{db-a a db-a /a false} {db-b b db-b /b true}]}]"
		if got := fmt.Sprint(names, app.Volumes); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestApplicationNamesOnlyTheCommitThatRuns(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.follow()
		apply := func(commit string, j *state.Job) {
			cmd := applyAll(h.current(), []*state.Job{j}, nil, 0)
			cmd.Namespace, cmd.Stack = "default", "site"
			if k := h.current().Stack("default", "site"); k != nil {
				cmd.StackModifyIndex = k.ModifyIndex
			}
			if commit != "" {
				cmd.Source = &state.SourceApply{Term: testTerm, Run: state.SourceRun{ID: commit, Commit: commit},
					SettingsIndex: h.current().StackSource("default", "site").SettingsIndex}
			}
			h.must(state.By{Actor: "alice", Command: cmd})
		}
		expect := func(step, want string) {
			t.Helper()
			app := h.application("site")
			if got := fmt.Sprintf("v%d %q by %s", *app.Release, app.Commit, app.DeployedBy); got != want {
				t.Errorf("after %s: got %s, want %s", step, got, want)
			}
		}

		apply("a", servedJob("web", "a.test"))
		apply("b", servedJob("web", "b.test"))
		scaled := servedJob("web", "b.test")
		scaled.TaskGroups[0].Count = 3
		h.must(state.By{Actor: "bob", Command: state.RegisterJob{Job: scaled, Scales: true}})
		expect("scaling", `v1 "b" by alice`)
		h.must(state.StopJob{Namespace: "default", JobID: "web"})
		expect("a stop", `v1 "b" by alice`)

		h.must(state.By{Actor: "bob", Command: state.RegisterJob{Job: servedJob("web", "a.test")}})
		expect("a start of the older version", `v3 "a" by bob`)
		h.must(state.By{Actor: "bob", Command: state.RevertStack{Namespace: "default", Name: "site", Version: 0}})
		apply("", servedJob("web", "c.test"))
		if app := h.application("site"); app.Commit != "" || app.NewerRelease != nil {
			t.Errorf("after a rollback and a change of a setting: got %+v", app)
		}

		h.must(state.By{Actor: "bob", Command: state.RegisterJob{Job: servedJob("web", "d.test")}})
		newest := h.current().Stack("default", "site").Versions[0].Version
		expect("a change of the job", fmt.Sprintf(`v%d "" by bob`, newest))
	})
}
