// Package cron evaluates cron schedules in a time zone.
//
// An expression has 5 to 7 fields: [second] minute hour day month weekday [year]. If there are six, the last is the
// year. The shorthands @hourly, @daily, @weekly, @monthly and @yearly are also accepted. ParseInterval reads
// schedules such as "@every 90m".
//
// Across a daylight saving transition, a slot is due when the wall clock first reaches or passes it: a skipped time
// runs immediately after the transition, and a repeated time runs once. An expression that matches every hour follows
// elapsed time instead.
package cron
