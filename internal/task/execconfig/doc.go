// Package execconfig decodes and validates the config block of a task of the exec driver.
package execconfig
