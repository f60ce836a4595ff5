// Requests to the program. A refusal becomes an error with its one line.

const token = new URLSearchParams(location.search).get('token');

/** The address of an image or a download, which cannot send a header. */
export const address = (path, parameters) => `${path}?${new URLSearchParams({ ...parameters, token })}`;

export async function post(path, parameters, body) {
  const request = { method: 'POST', headers: { 'x-ffp2p-token': token }, body };
  const response = await fetch(`${path}?${new URLSearchParams(parameters)}`, request).catch(() => {
    throw new Error('ffp2p does not answer. If it has ended, start it again: your projects are on disk.');
  });
  if (!response.ok) throw new Error((await response.text()).trim());
  return response.json();
}

export const ask = (project, action, fields = {}) => post('do', {}, JSON.stringify({ project, [action]: fields }));

export const change = (project, action, fields = {}) => ask(project, 'change', { [action]: fields });
