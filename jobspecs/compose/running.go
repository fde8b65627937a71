package compose

import "slices"

// isRunning reports whether a service keeps the form that Input.Running describes.
func (c *converter) isRunning(service string) bool { return slices.Contains(c.in.Running, service) }

// postpone records what such a service goes without.
func (c *converter) postpone(service, text string) {
	c.postponed.Add(service, text+" until the service next changes")
}

func (c *converter) postponedNotes() (notes []Note) {
	for _, n := range c.postponed.List() {
		notes = append(notes, Note(n))
	}
	return notes
}
