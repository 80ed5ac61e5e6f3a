package org.apache.kafka.common.utils;

/** Replaces the class from which a broker reads the time. Its wall clock is behind by the property clock.behind.ms. */
class SystemTime implements Time {
  private static final long BEHIND_MS = Long.getLong("clock.behind.ms");
  private static final SystemTime INSTANCE = new SystemTime();

  public static SystemTime getSystemTime() {
    return INSTANCE;
  }

  public long milliseconds() {
    return System.currentTimeMillis() - BEHIND_MS;
  }

  public long nanoseconds() {
    return System.nanoTime();
  }

  public void sleep(long ms) {
    Utils.sleep(ms);
  }
}
