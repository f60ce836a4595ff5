// The field in which a model of free text is tried.

/**
 * Enter asks, as it does in the other fields, and Shift+Enter begins a new line.
 * @returns {HTMLTextAreaElement}
 */
export function textBox() {
  const box = Object.assign(document.createElement('textarea'), { rows: 3, dir: 'auto', placeholder: 'Type or paste a text' });
  box.onkeydown = (event) => {
    if (event.key !== 'Enter' || event.shiftKey || event.isComposing) return;
    event.preventDefault();
    box.form?.requestSubmit();
  };
  return box;
}
