package access

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// checkGroup returns an error if c cannot be saved with its group and region.
func checkGroup(a *cli.App, c cli.SavedContext) error {
	switch {
	case c.Region == "*":
		return errors.New("a context is for a single region; pass --region '*' to a command instead")
	case c.Group == "":
		return nil
	case c.Region == "":
		return errors.New("a context in a group needs the name of its region: add --region, or use --group ''")
	}

	members, err := a.GroupContexts(c.Group)
	return cmp.Or(err, checkDistinct(c, members))
}

// checkDistinct returns an error if another of the members is for the region of c.
func checkDistinct(c cli.SavedContext, members []cli.SavedContext) error {
	for _, other := range members {
		if other.Region == c.Region && other.Name != c.Name {
			return fmt.Errorf("contexts %q and %q cannot both be for region %q in one group\n  To replace %[1]s, "+
				"remove it from its group first: drover context set %[1]s --group ''", other.Name, c.Name, c.Region)
		}
	}
	return nil
}

// mergeGroups returns the contexts of a pair and the other members of their groups, all in one group. The pair has the
// regions that its clusters report, which must not displace another context.
func mergeGroups(saved, pair []cli.SavedContext) ([]cli.SavedContext, error) {
	members := slices.Clone(pair)
	for _, c := range saved {
		inPair := c.Name == pair[0].Name || c.Name == pair[1].Name
		inGroup := c.Group != "" && (c.Group == pair[0].Group || c.Group == pair[1].Group)
		if inGroup && !inPair {
			members = append(members, c)
		}
	}

	group := cmp.Or(pair[0].Group, pair[1].Group, newGroupName(saved, pair))
	for i, c := range members {
		if err := checkDistinct(c, members); err != nil {
			return nil, err
		}
		members[i].Group = group
	}
	return members, nil
}

// newGroupName returns a name for a group of the members that no saved context uses.
func newGroupName(saved, members []cli.SavedContext) string {
	regions := cli.Names(members[:min(len(members), 2)], func(c cli.SavedContext) string { return c.Region })
	return unusedName(strings.Join(regions, "-"), cli.Names(saved, func(c cli.SavedContext) string { return c.Group }))
}

// unusedName returns name, with a number if it is taken.
func unusedName(name string, taken []string) string {
	unused := name
	for n := 2; slices.Contains(taken, unused); n++ {
		unused = name + "-" + strconv.Itoa(n)
	}
	return unused
}
