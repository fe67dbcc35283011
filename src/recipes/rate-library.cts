/*
 * This file is CommonJS, because only `require` loads an optional package at once and in a way that
 * bundlers follow. They accept a missing package if the call stands in a `try`. The file has no
 * type syntax, because Vitest does not compile it.
 */

/** Returns the classes of rate-limiter-flexible, or the error of a missing package. */
exports.loadClasses = () => {
  try {
    return {
      // The main entry does not export the base class of stores.
      Store: require('rate-limiter-flexible/lib/RateLimiterStoreAbstract.js'),
      Result: require('rate-limiter-flexible/lib/RateLimiterRes.js'),
    };
  } catch (error) {
    // The last form is that of an ES module from esbuild.
    const missing = /^(MODULE_NOT_FOUND|ERR_PACKAGE_PATH_NOT_EXPORTED)$|^Dynamic require/;
    if (!missing.test(Object(error).code ?? Object(error).message)) throw error;
    return { missing: error };
  }
};
