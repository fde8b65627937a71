// Applies the theme before the first paint, so that the page does not flash in the wrong colors. See preferences.ts.
try {
  for (const name of ["theme", "density"]) {
    document.documentElement.dataset[name] = localStorage.getItem(`drover.${name}`) ?? "";
  }
} catch {
  // Storage is unavailable: use the system theme.
}
