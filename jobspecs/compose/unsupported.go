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
	c.noteDefaults()
}

// noteDefaults reports the defaults of Docker that containers do not get.
func (c *converter) noteDefaults() {
	c.note("services", "a container gets DROVER_* and NOMAD_* variables, and Drover's CPU shares, OOM score, "+
		"/etc/hosts and masked /proc files")

	for _, g := range c.groups {
		for _, s := range g.services {
			if !s.ReadOnly {
				c.note("services", "a restart resets a container's filesystem: only volumes keep their files")
			}
			if s.processLimit() == 0 {
				c.note("services", "a container is limited to 4096 processes and threads: set pids_limit for more")
			}
			if limit, _ := memory(s); limit > 0 && s.MemSwapLimit == 0 {
				c.note("services", "a container with a memory limit uses no swap")
			}
			if s.losesRawSockets() {
				c.note("services", "the default capabilities lack NET_RAW, which tcpdump and some builds of ping "+
					"need: add it to cap_add")
			}
		}
	}
}
