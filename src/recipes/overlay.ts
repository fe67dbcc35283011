/** Puts properties, also getters, over those of an object. Returns a function that undoes it. */
export function overlay(target: object, properties: object): () => void {
  const originals = Object.keys(properties).map(
    (name) => [name, Object.getOwnPropertyDescriptor(target, name)] as const,
  );
  Object.defineProperties(target, Object.getOwnPropertyDescriptors(properties));
  return () => {
    for (const [name, original] of originals) {
      if (original === undefined) Reflect.deleteProperty(target, name);
      else Object.defineProperty(target, name, original);
    }
  };
}
