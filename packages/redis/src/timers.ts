/** Starts a timer that does not keep the process alive, and returns a function that cancels it. */
export function setIdleTimer(millis: number, callback: () => void): () => void {
  const timer = setTimeout(callback, millis).unref();
  return () => clearTimeout(timer);
}
