package compose

import (
	"reflect"
	"strings"
)

// noteProject adds the notes that concern the project as a whole.
func (c *converter) noteProject() {
	c.checkKeys(projectSection, reflect.ValueOf(c.project), sectionOf(projectSection))
	c.noteNetworks()
	for _, name := range sorted(c.project.DisabledServices) {
		profile := strings.Join(c.project.DisabledServices[name].Profiles, " or ")
		c.note(name+".profiles", "is omitted because it belongs to a profile: use --profile "+profile+" to include it")
	}
	c.notePlainSecrets()
}
