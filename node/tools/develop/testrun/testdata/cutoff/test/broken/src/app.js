export function fail() {
  return { statusCode: 500 };
}
