// Package jobfile implements `drover explain` and `drover fmt`, which help to write job files and contact no agent.
package jobfile
