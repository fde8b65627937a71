//go:build detector

package detector

const build = "race"
