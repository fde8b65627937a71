package agenttest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
)

// yearShopCount is the count to which a user scales the stack's job. Its file declares 1.
const yearShopCount = 2

// yearStack is a stack that follows Git, and whose image follows a tag.
type yearStack struct {
	git      mockGit
	week     int
	seen     uint64          // the number of versions of its job that were checked
	deployed map[string]bool // commits and digests
	commits  int
	digests  int
}

func yearShopFile(week int) string {
	return strings.NewReplacer(
		"config {", fmt.Sprintf("config {\nimage = %q", movingTag),
		"update {", "update {\nnewer_images = \"auto\"",
	).Replace(shopFile(fmt.Sprint(week)))
}

func (y *simulatedYear) followStack() {
	y.stack.deployed = map[string]bool{}
	y.c.pushImage(movingTag, "0")
	y.stack.git.push(yearShopFile(0))

	req := &api.StackFollowRequest{URL: shopRepository, Policy: gitPolicy, StatusToken: new("status-token")}
	y.must(y.leader().Root().FollowStack(y.t.Context(), "shop", req, api.WriteOptions{}))
	y.c.WaitRunning(y.leader(), "shop", 1, time.Minute)

	y.must(y.leader().API.ScaleJob(y.t.Context(), "shop", "main", yearShopCount, api.WriteOptions{}))
	y.c.WaitRunning(y.leader(), "shop", yearShopCount, time.Minute)
}

// pushChanges moves the tag and changes the directory, except in every third week.
func (y *simulatedYear) pushChanges() {
	s := &y.stack
	s.week++
	if s.week%3 == 0 {
		s.git.pushUnrelated()
		return
	}
	y.c.pushImage(movingTag, fmt.Sprint(s.week))
	s.git.push(yearShopFile(s.week))
}

// awaitChanges lets the leader's timers notice the changes. Before a week without any, a user reverts the stack.
func (y *simulatedYear) awaitChanges() {
	y.passImminentSlot()
	time.Sleep(90 * time.Second)
	y.settle()

	if y.stack.week%3 == 2 {
		k := y.c.readStack(y.leader(), "shop")
		y.must(y.leader().API.RevertStack(y.t.Context(), "shop", k.Versions[2].Version, api.WriteOptions{}))
		y.must(y.leader().API.ResumeStack(y.t.Context(), "shop", api.WriteOptions{}))
		y.settle()
	}
}

// checkDeployedOnce checks the versions that the job has gained since the last call.
func (y *simulatedYear) checkDeployedOnce() {
	s := &y.stack
	resp, _, err := y.leader().API.JobVersions(y.t.Context(), "shop", api.QueryOptions{})
	y.must(nil, err)

	for _, v := range slices.Backward(resp.Versions) {
		if v.Version < s.seen {
			continue
		}
		s.seen = v.Version + 1
		if count := v.TaskGroups[0].Count; v.Version > 0 && count != yearShopCount {
			y.must(nil, fmt.Errorf("Y8: version %d has reset the scaled count to %d", v.Version, count))
		}

		var change string
		switch task := v.TaskGroups[0].Tasks[0]; {
		case strings.HasPrefix(v.SubmittedBy, "git:"):
			change, s.commits = "the files of week "+task.Env["VERSION"], s.commits+1
		case v.SubmittedBy == "image-update":
			change, s.digests = task.ImageDigest(), s.digests+1
		default: // a user's revert or scaling
			continue
		}
		if s.deployed[change] {
			y.must(nil, fmt.Errorf("Y8: version %d deploys %s again", v.Version, change))
		}
		s.deployed[change] = true
	}
}

// checkAllDeployed fails if changes were left out. A wrong clock may delay a digest until the tag has moved again.
func (y *simulatedYear) checkAllDeployed() {
	s := &y.stack
	changes := s.week - s.week/3
	if s.commits != changes+1 || s.digests < changes*3/4 {
		y.t.Errorf("Y8: %d commits and %d digests were deployed after %d changes of each", s.commits-1, s.digests,
			changes)
	}
}
