// Package vary generates values that differ from each other in one field. It finds the fields by reflection, so a test
// of an encoding covers a new field without being changed.
package vary
