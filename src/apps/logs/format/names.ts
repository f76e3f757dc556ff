/** Names of logs and of what belongs to them. */
export const NAME = /^[!-~]{1,200}$/;
export const NAME_OR_NOTHING = /^[!-~]{0,200}$/;
